package main

import (
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/ipamapi"
)

const (
	tokenA, idA = "the-token-of-host-a", "aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa"
	tokenB, idB = "the-token-of-host-b", "bbbbbbbbbbbbbbbbbbbbbbbbbbbbbbbb"

	lineA          = "host-a " + tokenA + " " + idA + "\n"
	lineB          = "host-b " + tokenB + " " + idB + "\n"
	withHostTokens = overTLS + " --host-tokens hosts"
)

func writeHostTokens(t *testing.T, text string) {
	t.Helper()
	if err := os.WriteFile("hosts", []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// serveTwoHosts starts a server with tokens for two hosts. expect makes a call about 10.20.0.9, and looks for want in
// the status and body of the response.
func serveTwoHosts(t *testing.T, args string) (expect func(token, id, call, want string)) {
	t.Helper()
	via := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: siteFiles(t)}, DisableKeepAlives: true}
	writeHostTokens(t, lineA+lineB)
	address, _ := listening(t, args)
	return func(token, id, call, want string) {
		t.Helper()
		body := fmt.Sprintf(`{"host": %q, "hostName": "stated", "key": "k",
			"subnet": "10.20.0.0/24", "network": "10.20.0.0/24", "address": "10.20.0.9"}`, id)
		q, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "https://"+address+"/"+call, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		q.Header.Set("Authorization", "Bearer "+token)
		r, err := via.RoundTrip(q)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = r.Body.Close() }()
		answer, err := io.ReadAll(r.Body)
		if got := r.Status + " " + string(answer); err != nil || !strings.Contains(got, want) {
			t.Errorf("%s for %s with token %q: %s, %v; want %s", call, id, token, got, err, want)
		}
	}
}

func TestHostTokenActsForItsHostAlone(t *testing.T) {
	expect := serveTwoHosts(t, withHostTokens)
	expect(siteToken, idA, ipamapi.Network, "200 OK")
	expect(siteToken, idA, ipamapi.Take, "200 OK")
	for _, call := range []string{ipamapi.Network, ipamapi.Take, ipamapi.Bind, ipamapi.List, ipamapi.Wanted, ipamapi.GiveBack, ipamapi.ReleaseNetwork} {
		expect(tokenB, idA, call, `403 Forbidden {"error":"the token of host-b does not act for host ID `+idA)
	}
	expect(tokenB, idB, ipamapi.Network, "200 OK")
	expect(tokenB, idB, ipamapi.Take, "409 Conflict")
	expect(tokenB, idB, ipamapi.Wanted, "200 OK {}") // only the holder sees and decides the request
	expect(tokenA, idA, ipamapi.Wanted, "10.20.0.9")
	expect(tokenB, idB, ipamapi.Take, "host host-a has it")
	expect(tokenB, idB, ipamapi.Bind, "409 Conflict")
	expect(tokenB, idB, ipamapi.GiveBack, "200 OK")
	expect(tokenB, idB, ipamapi.ReleaseNetwork, "200 OK")
	expect(tokenA, idA, ipamapi.List, `"addresses":["10.20.0.9"]`)
	if plan, err := os.ReadFile("plan.json"); !strings.Contains(string(plan), `"host-a k"`) {
		t.Errorf("the plan lacks the name that belongs to the token: %s %v", plan, err)
	}
}

func TestHostTokensChangeWithoutRestart(t *testing.T) {
	expect := serveTwoHosts(t, withHostTokens+" --token-file=")
	expect("", idA, ipamapi.Network, "401 Unauthorized")
	expect(siteToken, idA, ipamapi.Network, "401 Unauthorized")
	for text, want := range map[string]string{
		"":                 "401 Unauthorized",
		"#" + lineA:        "401 Unauthorized",
		"host-a " + tokenA: "403 Forbidden",
		lineA + "host-b":   "cannot read its --host-tokens",

		lineA + "host-a " + tokenB + " " + idA:                                      "200 OK",
		"\ufeffhost-a;" + tokenA + "\t" + idB + "," + strings.ToUpper(idA) + "\r\n": "200 OK",
	} {
		writeHostTokens(t, text)
		expect(tokenA, idA, ipamapi.Network, want)
	}
}

func TestWrongHostTokensFileNamesLineAndNoToken(t *testing.T) {
	siteFiles(t)
	refusesToRun(t, withHostTokens, 1, "--host-tokens: open hosts")
	refusesToRun(t, "file plan.json --listen unix:s --host-tokens hosts", 2, "leave out --host-tokens")
	for line, want := range map[string]string{
		siteToken:                         "want a host's name",
		siteToken + " host-b":             "word 2 is no token",
		"host-b " + idB + " " + siteToken: "word 3 is no host ID",
		"host-b " + siteToken:             "the token is also in",
		"host-b " + tokenA:                "the token is also in",
		"host-b " + tokenB + " " + idA:    "word 3 is the ID of another host",
	} {
		writeHostTokens(t, lineA+line)
		refusesToRun(t, withHostTokens, 1, "line 2: "+want)
	}
}
