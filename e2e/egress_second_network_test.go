//go:build e2e

package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// TestSecondNetworkLeaksNothingWhileVPNIsDown has apps behind an egress gateway that does not run, and on the network of
// a proxy. The client's machine is the internet, and has a private address too.
//
//tier:essential a second network does not bypass a VPN
func TestSecondNetworkLeaksNothingWhileVPNIsDown(t *testing.T) {
	t.Parallel()
	const private = "192.168.77.5"
	e := harness.NewEngine(t, nil)
	client, queries := e.LAN.Client, filepath.Join(e.Dir, "queries")
	for _, a := range []string{vpnSite, private} {
		client.Net(t, "ip", "addr", "add", a+"/32", "dev", "lo")
		e.Net(t, "ip", "route", "add", a, "via", harness.Client4)
	}
	client.Serve(t, "tcp:7000")
	client.Net(t, "nft", `table inet count {
		counter leaks {}
		chain in {
			type filter hook prerouting priority -300
			ip daddr `+vpnSite+` counter name leaks
			ip6 saddr != fe80::/10 icmpv6 type echo-request counter name leaks
		}
	}`)
	leaked := func() bool {
		return !strings.Contains(client.Net(t, "nft", "list", "counter", "inet", "count", "leaks"), "packets 0 ")
	}
	siteDNS(t, e, "--log-queries", "--log-facility="+queries)
	e.InstallPlugin(t)
	e.WeftNetwork(t, "private", "-o", "egress=group:vpn")
	e.WeftNetwork(t, "proxy", "--subnet", "10.62.0.0/24", "--ipv6", "--subnet", "fd00:62::/64")
	e.Run(t, "traefik", "--network", "proxy")
	const attempts = `for link in eth0 eth1; do for to in "$@"; do busybox ping -c 1 -W 1 -I $link $to & done; done
		busybox nslookup -type=a -timeout=1 -retry=1 $0.site.test; wait`
	try := func(container string) {
		t.Helper()
		c, err := e.In(container, "busybox", "sh", "-c", attempts, container, vpnSite, harness.Client6)
		if err != nil {
			t.Fatal(err)
		}
		_, _ = harness.Output(c) // The client's counter and the DNS server's log tell the result.
	}

	for _, networks := range [][]string{{"private", "proxy"}, {"proxy", "private"}} {
		app := networks[0] + "-first"
		e.Run(t, app, "--network", networks[0], "--dns", vpnSite)
		e.Must(t, "network", "connect", networks[1], app)
		try(app)
		e.Dials(t, "traefik", e.Address(t, app, "proxy"), app)
		if out, err := explain(t, e, app, private+":7000"); err != nil {
			t.Errorf("%s does not reach a private address: %s", app, out)
		}
		e.Run(t, app+"-plain", "--network", networks[0])
		e.Refuses(t, []string{"--dns"}, "network", "connect", networks[1], app+"-plain")
	}
	e.Must(t, "network", "create", "--subnet", "10.63.0.0/24", "dockers")
	e.Run(t, "caddy", "--network", "dockers")
	for _, networks := range [][]string{{"private", "dockers"}, {"dockers", "private"}} {
		app := networks[0] + "-before-" + networks[1]
		e.Run(t, app, "--network", networks[0], "--dns", vpnSite)
		e.Must(t, "network", "connect", networks[1], app)
		waittest.Until(t, "weft knows the port of "+app+" on Docker's bridge", func() bool { return hasForeignPorts(t, e) })
		try(app)
		e.Dials(t, "caddy", e.Address(t, app, "dockers"), app)
		if app == "private-before-dockers" {
			e.Must(t, "network", "disconnect", "private", app)
			waittest.Until(t, "the rule has gone with weft's endpoint", func() bool { return !hasForeignPorts(t, e) })
		}
	}
	explainSays(t, e, "proxy-first", harness.Client6, "reaches no public address through network proxy")
	if leaked() {
		t.Error("packets have left")
	}

	// As a control, the same attempts succeed from a container that is not behind the gateway.
	try("caddy")
	if !leaked() {
		t.Error("Docker's own container is cut off")
	}
	try("traefik")
	log, err := os.ReadFile(queries)
	if err != nil || !leaked() || !strings.Contains(string(log), "traefik.site.test") || strings.Contains(string(log), "first.site.test") {
		t.Errorf("packets of the proxy have left: %v; the host's DNS server got these queries (%v):\n%s", leaked(), err, log)
	}
}

func hasForeignPorts(t *testing.T, e *harness.Engine) bool {
	t.Helper()
	return strings.Contains(e.Net(t, "sh", "-c", "nft list set bridge weft foreign_ports 2>&1 || true"), "elements")
}
