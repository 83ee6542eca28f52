//go:build e2e

package e2e

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// TestContainersConnectOverEVPNBridge puts containers of two hosts on an existing VXLAN bridge, whose forwarding
// entries come from FRR. A third VTEP runs no weft.
func TestContainersConnectOverEVPNBridge(t *testing.T) {
	t.Parallel()
	const gateway = "10.46.0.1"
	all := newMembers(t, 2)
	all.join(t)
	vtep := all[0].lan.client
	vteps := map[string]*machine{client4: vtep, underlayAddr(1): all[0].machine, underlayAddr(2): all[1].machine}
	for local, m := range vteps {
		m.net(t, "ip", "link", "add", "br100", "up", "type", "bridge")
		m.net(t, "ip", "link", "add", "vx100", "mtu", "1450", "master", "br100", "up",
			"type", "vxlan", "id", "100", "local", local, "dstport", "4789", "nolearning")
		config := "router bgp 65000\n bgp router-id " + local + "\n no bgp default ipv4-unicast\n"
		for peer := range vteps {
			if peer != local {
				config += fmt.Sprintf(" neighbor %s remote-as internal\n neighbor %[1]s timers connect 1\n"+
					" address-family l2vpn evpn\n  neighbor %[1]s activate\n  advertise-all-vni\n exit-address-family\n", peer)
			}
		}
		m.frr(t, config)
	}
	vtep.net(t, "ip", "addr", "add", gateway+"/24", "dev", "br100")
	for local, m := range vteps {
		for peer := range vteps {
			if peer != local {
				m.floodsTo(t, peer)
			}
		}
	}
	for _, e := range all {
		e.oursNetwork(t, "fabric", "-o", "bridge=br100", "--subnet", "10.46.0.0/24", "--gateway", gateway, "--ipam-opt", "space=fabric")
	}
	for _, e := range all {
		e.run(t, "web", "--network", "fabric", "--hostname", e.name)
		e.hasMTU(t, "web", 1450)
	}
	for i, e := range all {
		addr := e.addresses(t, "web", "fabric")[0]
		all[1-i].dials(t, "web", addr, e.name)
		e.sees(t, vtep, addr+":80", gateway)
	}

	// A network keeps the MTU that it was stored with, and the option mtu overrides the bridge's MTU.
	e := all[0]
	e.net(t, "ip", "link", "set", "vx100", "mtu", "1400")
	e.killPlugin(t)
	e.waitPlugin(t)
	e.run(t, "later", "--network", "fabric")
	e.hasMTU(t, "later", 1450)
	e.oursNetwork(t, "narrow", "-o", "bridge=br100", "-o", "mtu=1300", "--subnet", "10.47.0.0/24")
	e.run(t, "narrow", "--network", "narrow")
	e.hasMTU(t, "narrow", 1300)
}

// floodsTo waits until the machine's VXLAN device knows another VTEP.
func (m *machine) floodsTo(t *testing.T, vtep string) {
	t.Helper()
	waittest.For(t, m.name+" knows "+vtep, func() error {
		if out := m.net(t, "bridge", "fdb", "show", "dev", "vx100"); !strings.Contains(out, "00:00:00:00:00:00 dst "+vtep+" ") {
			return errors.New(out)
		}
		return nil
	})
}

func (e *engine) hasMTU(t *testing.T, container string, want int) {
	t.Helper()
	c, err := e.in(container, "/probe", "facts")
	if err != nil {
		t.Fatal(err)
	}
	out, err := output(c)
	if err != nil {
		t.Fatal(err)
	}
	ifs, err := parseFacts(out)
	if err != nil || !slices.ContainsFunc(ifs, func(i iface) bool { return i.Name == "eth0" && i.MTU == want }) {
		t.Errorf("%s on %s: %s, %v; want eth0 with MTU %d", container, e.name, out, err, want)
	}
}
