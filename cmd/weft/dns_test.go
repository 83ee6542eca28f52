package main

import (
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/manage/install"
)

func TestChangeDomainsAddsRemovesAndValidates(t *testing.T) {
	for _, c := range []struct {
		words  string
		remove bool
		want   string
	}{
		{"*.Shop.test. backend", false, "[backend old.test shop.test] <nil>"},
		{"old.test", true, "[backend] <nil>"},
		{"dev", false, "write dev.internal"},
		{"other", true, "does not send it"},
		{"", true, "--remove takes a domain"},
	} {
		if got := fmt.Sprintln(changeDomains([]string{"backend", "old.test"}, strings.Fields(c.words), c.remove)); !strings.Contains(got, c.want) {
			t.Errorf("%q: %s, want %s", c.words, got, c.want)
		}
	}
}

// serveFixedResponse returns the socket of a fake plugin that sends the same response to every request.
func serveFixedResponse(t *testing.T, answer string) string {
	t.Helper()
	socket := filepath.Join(t.TempDir(), "s")
	l, err := new(net.ListenConfig).Listen(t.Context(), "unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = fmt.Fprint(w, answer) }))
	_ = s.Listener.Close()
	s.Listener = l
	s.Start()
	t.Cleanup(s.Close)
	return socket
}

func TestDNSCommandWarnsWithoutDNSNetwork(t *testing.T) {
	for answer, warns := range map[string]bool{
		`{"networks":[{"options":{"dns":"true"}}]}`:                     false,
		`{"networks":[{}]}`:                                             true,
		`{"instance":"second","networks":[{"options":{"dns":"true"}}]}`: true,
	} {
		if got := testProgram(t, nil).noDNSServerNote(t.Context(), []string{serveFixedResponse(t, answer)}, "local"); (got != "") != warns {
			t.Errorf("%s: %q", answer, got)
		}
	}
}

func TestDNSCommandWarnsWithoutDockersSocket(t *testing.T) {
	for _, c := range []struct{ plugin, source, instance, want string }{
		{"weft:latest", "/dev/null", "local", "weft install --docker-socket\n"},
		{"two:latest", "/dev/null", "local", "weft install --docker-socket --plugin two\n"},
		{"weft:latest", "/run/docker.sock", "local", ""},
		{"weft:latest", "/dev/null", "second", ""},
	} {
		var plugins []install.Plugin
		listing := fmt.Appendf(nil, `[{"Name":%q,"Enabled":true,"Config":{"Mounts":[{"Name":"engine","Source":%q}]}}]`, c.plugin, c.source)
		if err := json.Unmarshal(listing, &plugins); err != nil {
			t.Fatal(err)
		}
		if _, got, _ := strings.Cut(noDockerSocketNote(plugins, c.instance), "type: "); got != c.want {
			t.Errorf("%+v: %q", c, got)
		}
	}
}
