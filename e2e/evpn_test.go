//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// TestContainersConnectOverEVPNBridge puts containers of two hosts on an existing VXLAN bridge, whose forwarding
// entries come from FRR. A third VTEP runs no weft.
func TestContainersConnectOverEVPNBridge(t *testing.T) {
	t.Parallel()
	const gateway = "10.46.0.1"
	all := harness.NewMembers(t, 2)
	all.Join(t)
	vtep := all[0].LAN.Client
	vteps := map[string]*harness.Machine{harness.Client4: vtep, harness.UnderlayAddr(1): all[0].Machine, harness.UnderlayAddr(2): all[1].Machine}
	for local, m := range vteps {
		m.Net(t, "ip", "link", "add", "br100", "up", "type", "bridge")
		m.Net(t, "ip", "link", "add", "vx100", "mtu", "1450", "master", "br100", "up",
			"type", "vxlan", "id", "100", "local", local, "dstport", "4789", "nolearning")
		config := "router bgp 65000\n bgp router-id " + local + "\n no bgp default ipv4-unicast\n"
		for peer := range vteps {
			if peer != local {
				config += fmt.Sprintf(" neighbor %s remote-as internal\n neighbor %[1]s timers connect 1\n"+
					" address-family l2vpn evpn\n  neighbor %[1]s activate\n  advertise-all-vni\n exit-address-family\n", peer)
			}
		}
		m.FRR(t, config)
	}
	vtep.Net(t, "ip", "addr", "add", gateway+"/24", "dev", "br100")
	for local, m := range vteps {
		for peer := range vteps {
			if peer != local {
				floodsTo(t, m, peer)
			}
		}
	}
	for _, e := range all {
		e.WeftNetwork(t, "fabric", "-o", "bridge=br100", "--subnet", "10.46.0.0/24", "--gateway", gateway, "--ipam-opt", "space=fabric")
	}
	for _, e := range all {
		e.Run(t, "web", "--network", "fabric", "--hostname", e.Name)
		hasMTU(t, e, "web", 1450)
	}
	for i, e := range all {
		addr := e.Addresses(t, "web", "fabric")[0]
		all[1-i].Dials(t, "web", addr, e.Name)
		e.Sees(t, vtep, addr+":80", gateway)
	}

	// A network keeps the MTU that it was stored with, and the option mtu overrides the bridge's MTU.
	e := all[0]
	e.Net(t, "ip", "link", "set", "vx100", "mtu", "1400")
	e.KillPlugin(t)
	e.WaitPlugin(t)
	e.Run(t, "later", "--network", "fabric")
	hasMTU(t, e, "later", 1450)
	e.WeftNetwork(t, "narrow", "-o", "bridge=br100", "-o", "mtu=1300", "--subnet", "10.47.0.0/24")
	e.Run(t, "narrow", "--network", "narrow")
	hasMTU(t, e, "narrow", 1300)
}

// floodsTo waits until the machine's VXLAN device knows another VTEP.
func floodsTo(t *testing.T, m *harness.Machine, vtep string) {
	t.Helper()
	waittest.For(t, m.Name+" knows "+vtep, func() error {
		if out := m.Net(t, "bridge", "fdb", "show", "dev", "vx100"); !strings.Contains(out, "00:00:00:00:00:00 dst "+vtep+" ") {
			return errors.New(out)
		}
		return nil
	})
}

func hasMTU(t *testing.T, e *harness.Engine, container string, want int) {
	t.Helper()
	c, err := e.In(container, "/probe", "facts")
	if err != nil {
		t.Fatal(err)
	}
	out, err := harness.Output(c)
	if err != nil {
		t.Fatal(err)
	}
	ifs, err := harness.ParseFacts(out)
	if err != nil || !slices.ContainsFunc(ifs, func(i harness.Iface) bool { return i.Name == "eth0" && i.MTU == want }) {
		t.Errorf("%s on %s: %s, %v; want eth0 with MTU %d", container, e.Name, out, err, want)
	}
}
