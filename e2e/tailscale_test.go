//go:build e2e

package e2e

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// TestContainersWorkWithTailscaleExitNode has a host on which tailscaled routes each local subnet into the tunnel, also
// that of weft's bridge.
func TestContainersWorkWithTailscaleExitNode(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "in make test-all, see TestContainersWorkBesideHostVPN")
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	e.WeftNetwork(t, "shop", "--subnet", net1, "--ipv6", "--subnet", net1v6)
	e.Run(t, "web", "--network", "shop", "-p", "8080:80")
	e.Run(t, "builtin")
	h := startTailscale(t, e)
	h.peer.Net(t, "sh", "-ec", "ip addr add $0 dev lo; ip addr add $1 dev lo nodad", distant4, distant6)
	h.peer.Serve(t, "tcp:80", "udp:"+distant4+":53", "udp:["+distant6+"]:53")

	h.useExitNode(t)
	for _, address := range []string{e.Address(t, "builtin", "bridge"), harness.Client4} {
		if route := e.Net(t, "ip", "route", "get", address, "fibmatch"); strings.HasPrefix(route, "default") || !strings.Contains(route, "table 52") {
			t.Errorf("table 52 has no copy of the subnet of %s: %s", address, route)
		}
	}
	e.Dials(t, "web", distant4, "peer")
	e.Dials(t, "web", distant6, "peer")
	e.Sees(t, e.Machine, e.Address(t, "web", "shop")+":80", "web")
	e.Sees(t, h.peer, tailnetHost4+":8080", "web")
	e.Sees(t, h.peer, "["+tailnetHost6+"]:8080", "web")
	e.Sees(t, e.LAN.Client, harness.Host4+":8080", "web")

	u := newSiteUser(t, site{hosts: harness.Members{e}})
	waittest.For(t, "doctor has no warning", func() error { return u.doctorIsContent("subnet-overlaps", nil) })
	e.Net(t, "ip", "route", "add", "10.201.0.0/16", "dev", "tailscale0", "table", "52") // A subnet router advertises it.
	if _, err := u.remedyOf("subnet-overlaps"); err != nil {
		t.Error(err)
	}
}
