//go:build e2e

package e2e

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// A rented server has one /64 on its card. A bridge takes a /80 of it, and the host answers the router's neighbor
// solicitations for the containers.
func TestBridgeTakesPartOfHostIPv6PrefixBehindNDPProxy(t *testing.T) {
	t.Parallel()
	const (
		subnet = "2001:db8:1:0:5::/80"
		web    = "2001:db8:1:0:5::10"
	)
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	e.Net(t, "sysctl", "-qw", "net.ipv6.conf.all.forwarding=1", "net.ipv6.conf.all.proxy_ndp=1", "net.ipv6.conf.lan0.proxy_ndp=1")
	e.Net(t, "ip", "-6", "route", "replace", "default", "via", harness.Client6)
	e.Net(t, "ip", "-6", "neigh", "add", "proxy", web, "dev", "lan0")

	e.Refuses(t, []string{"would lose its gateway " + harness.Client6},
		"network", "create", "-d", "weft:latest", "--ipv6", "--subnet", "2001:db8:1::/80", "cut")

	e.WeftNetwork(t, "net1", "--subnet", net1, "--ipv6", "--subnet", subnet, "-o", "com.docker.network.bridge.gateway_mode_ipv6=routed")
	e.Run(t, "web", "--network", "net1", "--ip6", web, "-p", "80:80")
	e.Sees(t, e.LAN.Client, "["+web+"]:80", harness.Client6)
	e.LAN.Client.Serve(t, "tcp:80", "udp:53")
	e.Dials(t, "web", harness.Client6, "client")
	if out, _ := e.Weft(t, "doctor", "--json"); !strings.Contains(out, "findings") || strings.Contains(out, "subnet-overlaps") {
		t.Errorf("weft doctor:\n%s", out)
	}

	// The prefix of the card, which a policy counts as the LAN, now contains the network's own.
	e.SetPolicy(t, "net1", "policy=open\ndeny * -> lan\n")
	e.Run(t, "sibling", "--network", "net1")
	e.Dials(t, "sibling", web, "web")
	e.Sees(t, e.LAN.Client, "["+web+"]:80", harness.Client6)

	// Providers give the server the first address of the prefix, which is also the gateway of the first /80.
	const first = "2001:db8:1:0:6::1"
	e.Net(t, "ip", "address", "add", first+"/64", "dev", "lan0", "nodad")
	e.WeftNetwork(t, "first", "--ipv6", "--subnet", "2001:db8:1:0:6::/80")
	e.Run(t, "app", "--network", "first", "-p", "8080:80")
	e.Sees(t, e.LAN.Client, "["+first+"]:8080", harness.Client6)
	e.Dials(t, "app", harness.Client6, "client")
	e.CheckIdle(t)
}
