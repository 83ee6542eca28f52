//go:build e2e

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/remedy"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// TestPolicyThatLetsNothingLeaveLetsNoDNSQueryLeave reads the log of the host's DNS server, while containers query
// Docker's resolver, that server and weft's own, and while the policy opens and closes.
//
//tier:essential a closed network sends no DNS query
func TestPolicyThatLetsNothingLeaveLetsNoDNSQueryLeave(t *testing.T) {
	t.Parallel()
	const gateway, address = "10.201.0.1", "192.0.2.7"
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t, "engine.source="+e.Socket())
	u := newSiteUser(t, site{hosts: harness.Members{e}})
	queryLog := filepath.Join(e.Dir, "queries.log")
	server := siteDNS(t, e, "--address=/site.test/"+address, "--log-queries", "--log-facility="+queryLog)
	finds := func(container, at string) { resolves(t, commandsIn(t, e, container), "www.site.test", at, address) }
	staysInside := func(container, at string) {
		t.Helper()
		_, _ = e.Docker("exec", container, "busybox", "nslookup", "-type=a", "-timeout=1", "-retry=1", "secret.site.test", at) // The log decides.
		if queries, err := os.ReadFile(queryLog); err != nil || strings.Contains(string(queries), "secret") {
			t.Fatalf("the query of %s at %s has left: %v\n%s", container, at, err, queries)
		}
	}
	portAnswers := func() { e.Sees(t, e.LAN.Client, harness.Host4+":8080", harness.Client4) }
	setAndRestart := func(policy, finding string) {
		t.Helper()
		out := u.runs("echo '" + policy + "' | weft policy set shop -")
		advice, err := u.remedyOf(finding)
		if err != nil || !strings.Contains(out, "`docker restart web`") {
			t.Fatalf("%s: web is not named: %v\n%s", policy, err, out)
		}
		portAnswers()
		for _, command := range remedy.Commands(advice) {
			u.pastes(command)
		}
		portAnswers()
	}

	u.runs("network shop --subnet 10.201.0.0/24 -o egress_policy=none -o dns=true")
	prints("start web --network shop -p 8080:80", "`dns: "+gateway+"`", "* -> lan udp 53", "internal: true")(u)
	u.runs("docker rm web; start front --network shop -p 8080:80 --dns " + gateway + "; start web --network shop --stop-timeout 0")
	u.runs("network plain; start both --network plain; docker network connect shop both")
	finds("both", dockerDNS)
	e.Must(t, "rm", "-f", "both")
	portAnswers()
	resolves(t, commandsIn(t, e, "web"), "web", gateway, e.Addresses(t, "web", "shop")[0])
	staysInside("web", dockerDNS)
	staysInside("web", gateway)
	staysInside("front", dockerDNS)
	u.runs("start own --network shop --dns " + server)
	staysInside("own", dockerDNS)
	e.Must(t, "rm", "-f", "own")
	for _, to := range []string{"www.site.test:80", address + ":80"} {
		if out, _ := explain(t, e, "web", to); !strings.Contains(out, "the policy of network shop lets nothing leave") {
			t.Errorf("weft explain web %s: %s", to, out)
		}
	}

	setAndRestart("egress_policy=internet", "default-route-missing")
	finds("web", gateway)
	if harness.Suite.Version.Major >= 28 { // Earlier engines query from the container, which may not reach the host.
		finds("web", dockerDNS)
	}
	setAndRestart("deny * -> any", "dns-still-open")
	staysInside("web", dockerDNS)
	staysInside("web", gateway)
	waittest.For(t, "doctor", func() error { return u.doctorIsContent("dns-still-open", []string{"policy-temporary"}) })
}
