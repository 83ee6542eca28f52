//go:build e2e

package reachability

import (
	"net/netip"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

const vlanID = "30"

// routerRules is a stateful firewall, which drops a connection of which it sees only one direction. A [Condition]
// fills the chain to_vlan.
const routerRules = `table inet router {
	chain to_vlan {
	}
	chain forward {
		type filter hook forward priority 0
		ct state invalid drop
		ct state established,related accept
		oifname "iot0" jump to_vlan
	}
}`

// parent returns the host's interface for a LAN network.
func (l Layout) parent(n *Network) string {
	if n == vlan && l.tagged {
		return lan.Link + "." + vlanID // The driver creates it.
	}
	return n.Link
}

func (s *Site) connectRouter(t *testing.T) {
	t.Helper()
	m := s.engine.LAN.Client
	s.machines[router] = m
	m.Net(t, "busybox", "hostname", router.Name) // The machine has its own UTS namespace.
	m.Net(t, "sysctl", "-qw", "net.ipv4.ip_forward=1", "net.ipv6.conf.all.forwarding=1")
	if s.tagged {
		m.Net(t, "ip", "link", "add", vlan.Link, "link", lan.Link, "type", "vlan", "id", vlanID)
	} else {
		s.addCable(t, vlan.Link, m)
	}
	s.configure(t, router, vlan, vlan.Link)
	m.Net(t, "nft", routerRules)
}

func (s *Site) connectDevices(t *testing.T) {
	t.Helper()
	s.machines[laptop] = s.engine.LAN.Station(t, laptop.Name, prefixes(laptop, lan)...)

	s.machines[guest] = harness.NewMachine(t, guest.Name, "")
	s.addCable(t, guests.Link, s.machines[guest])
	s.configure(t, s.host, guests, guests.Link)
	s.configure(t, guest, guests, guests.Link)

	const vmPort = "vnet0"
	s.machines[vm] = harness.NewMachine(t, vm.Name, "")
	s.addCable(t, vmPort, s.machines[vm])
	s.engine.Net(t, "ip", "link", "add", vms.Link, "type", "bridge")
	s.engine.Net(t, "ip", "link", "set", vmPort, "master", vms.Link)
	s.configure(t, s.host, vms, vms.Link)
	s.configure(t, vm, vms, vmPort)

	for _, device := range []*Node{laptop, guest, vm} {
		s.setGateway(t, device, hostNumber)
	}
	// The host would redirect the laptop to the router, at a moment that differs from run to run.
	s.machines[laptop].Net(t, "sh", "-ec", "for f in /proc/sys/net/ipv[46]/conf/*/accept_redirects; do echo 0 >$f; done")
}

// addCable connects the host with a machine. Both ends have the same name.
func (s *Site) addCable(t *testing.T, link string, to *harness.Machine) {
	t.Helper()
	s.engine.Net(t, "ip", "link", "add", link, "up", "type", "veth", "peer", "name", link, "netns", to.PID())
}

// configure gives a machine's link its addresses, and sets it up.
func (s *Site) configure(t *testing.T, node *Node, network *Network, link string) {
	t.Helper()
	for _, prefix := range prefixes(node, network) {
		s.machines[node].Net(t, "ip", "addr", "add", prefix, "dev", link, "nodad")
	}
	s.machines[node].Net(t, "ip", "link", "set", link, "up")
}

// setGateway adds default routes through a neighbor on a machine's first network.
func (s *Site) setGateway(t *testing.T, node *Node, gateway byte) {
	t.Helper()
	for _, subnet := range node.Networks[0].Subnets {
		s.machines[node].Net(t, "ip", "route", "add", "default", "via", addressIn(subnet, gateway).String())
	}
}

// prefixes returns a node's addresses on a network, with their prefix lengths.
func prefixes(node *Node, network *Network) (list []string) {
	for _, subnet := range network.Subnets {
		list = append(list, netip.PrefixFrom(addressIn(subnet, node.number), subnet.Bits()).String())
	}
	return list
}
