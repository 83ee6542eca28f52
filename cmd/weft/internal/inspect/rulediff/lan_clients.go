package rulediff

import (
	"net/netip"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostinfo"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/datapath"
)

// hostSubInterfaces matches the host's links to LAN containers in a rule of iptables.
const hostSubInterfaces = datapath.HostSubInterfacePrefix + "+"

// LANClient is a machine that routes through the host to a LAN container, such as the client of a VPN.
type LANClient struct {
	Link      string       // where its packets arrive
	Subnet    netip.Prefix // the host's address on that link
	Container netip.Addr
	Parent    string // the host's card on the container's LAN
}

// LANClients returns a VPN client or virtual machine for each link and IP family by which a network's host access can
// be used.
func LANClients(links []hostinfo.Link, n status.Network) (clients []LANClient) {
	if n.Options["host_access"] != "true" {
		return nil
	}
	for _, l := range hostinfo.GuestLinks(links) {
		for _, subnet := range n.Subnets {
			for _, own := range l.Addrs {
				if l.Name == n.Link || own.Addr().Is4() != subnet.Pool.Addr().Is4() || own.Addr().IsLinkLocalUnicast() {
					continue
				}
				clients = append(clients, LANClient{Link: l.Name, Subnet: own, Container: subnet.Pool.Addr().Next(), Parent: n.Link})
			}
		}
	}
	return clients
}

// BypassedDrop returns the rule that keeps a client from the LAN's devices, if the client reaches LAN containers all the
// same. The command drops its connections to them, in the table mangle, where no rule of weft's comes first.
func (f *Firewall) BypassedDrop(c LANClient) (rule, command string) {
	toContainer := c.packet()
	toDevice := toContainer
	toDevice.out = c.Parent
	drop := f.droppingRule(toDevice)
	if drop == nil || f.droppingRule(toContainer) != nil {
		return "", ""
	}
	namesParent := func(x condition) bool { return x.field == outLink && !x.negated }
	if !slices.ContainsFunc(drop.conditions, namesParent) { // Another rule admits the client to the containers on purpose.
		return "", ""
	}
	program := "iptables"
	if c.Container.Is6() {
		program = "ip6tables"
	}
	return drop.text, shellLine(program, "-t", "mangle", "-I", "FORWARD", "-i", c.Link, "-o", hostSubInterfaces,
		"-m", "conntrack", "--ctstate", "NEW", "-j", "DROP")
}

func (c LANClient) packet() packet {
	client := c.Subnet.Addr().Next()
	p := packet{protocol: "tcp", client: netip.AddrPortFrom(client, clientPort), target: netip.AddrPortFrom(c.Container, serverPort)}
	p.begin(firstRequest, c.Link)
	p.out = datapath.HostSubInterfacePrefix
	return p
}

// droppingRule returns the rule or policy that drops a forwarded packet, or nil.
func (f *Firewall) droppingRule(p packet) *rule {
	w := walk{ruleset: f.newRuleset(familyOf(p.src.Addr()), ""), addressOn: func(string) netip.Addr { return netip.Addr{} }}
	w.pass(&p, forward)
	return w.dropped
}
