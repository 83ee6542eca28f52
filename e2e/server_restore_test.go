//go:build e2e

package e2e

import (
	"strings"
	"testing"
)

// The host has addresses in both subnets of the server, so the engine knows each as 0.0.0.0/0.
func TestRestoreFindsBothFamiliesOfServerOnHostsLAN(t *testing.T) {
	t.Parallel()
	e := newEngine(t, nil)
	e.installPlugin(t)
	s := e.lan.addressServer(t)
	s.admit(t, e, ipam4)
	e.net(t, "ip", "addr", "add", "192.168.7.200/24", "dev", "lan0")
	e.net(t, "ip", "addr", "add", "2001:db8:7::200/64", "dev", "lan0", "nodad")
	e.oursNetwork(t, "lab", "--ipv6", "-o", "mode=macvlan", "-o", "parent=lan0",
		"--ipam-opt", "server=https://"+ipam4+":8443", "--ipam-opt", "server.network=lab", "--ipam-opt", "server.spare=0")
	e.run(t, "before", "--network", "lab")

	e.must(t, "plugin", "rm", "-f", pluginName)
	e.net(t, "nft", "delete", "table", "inet", "weft.records")
	e.installPlugin(t)
	e.waitPlugin(t)
	s.admit(t, e, ipam4)
	s.write(t, "plan.json", labPlan) // frees the addresses of the host's previous ID
	if out, err := e.restoreNetworks(t); err != nil || !strings.Contains(out, "lab: restored, with 1 running") {
		t.Fatalf("weft network restore: %v\n%s", err, out)
	}
	e.run(t, "after", "--network", "lab")
	e.dials(t, "after", e.addresses(t, "before", "lab")[1], "before")
	e.removeAll(t)
}
