package policy

import (
	"maps"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/weftnet/weft/internal/datapath"
)

// Docker gives a container's published ports to the network with its default route, which it chooses by name. A port still
// obeys the policy of another network, if a rule there says which outside clients may reach that very port.

// Membership is a container's place on one network.
type Membership struct {
	Network string // the network's ID or name
	Policy  Policy // its policy, with the host's on-link prefixes
	Groups  []string
}

func (m Membership) server() Party { return Party{Member: true, Groups: m.Groups} }

// outsideRules returns the rules that cover the container's outside clients. Those for its former groups count, so that
// losing a group opens no port.
func (m Membership) outsideRules() []Rule {
	server := m.server()
	if slices.ContainsFunc(m.Groups, isFormer) {
		former := slices.DeleteFunc(m.Policy.Groups(), func(group string) bool { return !hasFormer(m.Groups, group) })
		server.Groups = slices.Concat(m.Groups, former)
	}
	return slices.Concat(fromOutside(m.Policy.Allow, server), fromOutside(m.Policy.Deny, server))
}

// NamedPorts returns the container's ports that a rule about outside clients names. A rule without ports names none.
func (m Membership) NamedPorts() (list []Ports) {
	for _, r := range m.outsideRules() {
		list = append(list, r.Ports...)
	}
	return slices.DeleteFunc(list, func(x Ports) bool { return x.Proto == ICMP })
}

// Names reports whether a port is one of NamedPorts.
func (m Membership) Names(proto datapath.Proto, port uint16) bool {
	return list{ports: m.NamedPorts()}.covers(proto, port)
}

// Unnamed returns the parts of a range that are not among NamedPorts.
func (m Membership) Unnamed(x Ports) (parts []Ports) {
	named := list{ports: m.NamedPorts()}
	for port := int(x.First); port <= int(x.Last); port++ {
		switch last := len(parts) - 1; {
		case named.covers(x.Proto, uint16(port)):
		case last >= 0 && int(parts[last].Last) == port-1:
			parts[last].Last++
		default:
			parts = append(parts, Ports{x.Proto, uint16(port), uint16(port)})
		}
	}
	return parts
}

// hasRuleFor reports whether any rule about outside clients covers a port, also one without ports.
func (m Membership) hasRuleFor(proto datapath.Proto, port uint16) bool {
	return slices.ContainsFunc(m.outsideRules(), func(r Rule) bool { return list{r.Ports, len(r.Ports) == 0}.covers(proto, port) })
}

// allowsByRule reports whether an allow rule admits a client, and not just policy=open.
func (m Membership) allowsByRule(client Party, proto datapath.Proto, port uint16) bool {
	m.Policy.Closed = true
	return m.Policy.Decide(client, m.server(), proto, port).Allowed
}

// PortRules decides which outside clients reach the ports that a container has on its network Own.
type PortRules struct {
	Own    Membership
	Others []Membership // the container's other networks that name ports
	// Unprotected is set if clients need no published port on Own. Another network's rule then opens nothing there.
	Unprotected bool
}

// Names reports whether the policy of another network decides about a port.
func (r PortRules) Names(proto datapath.Proto, port uint16) bool {
	return slices.ContainsFunc(r.Others, func(m Membership) bool { return m.Names(proto, port) })
}

// Decide returns the verdict for a client, and the network whose policy gives it. Each policy that names the port must
// allow the client. So must the policy of Own, unless it has no rule for the port, and another's rule admits the client.
func (r PortRules) Decide(client Party, proto datapath.Proto, port uint16) (verdict Decision, network string) {
	verdict, network = r.Own.Policy.Decide(client, r.Own.server(), proto, port), r.Own.Network
	ownRuleRefuses := !verdict.Allowed && (r.Unprotected || r.Own.hasRuleFor(proto, port))
	for _, m := range r.Others {
		if !m.Names(proto, port) {
			continue
		}
		other := m.Policy.Decide(client, m.server(), proto, port)
		if !other.Allowed {
			return other, m.Network
		}
		if !ownRuleRefuses && m.allowsByRule(client, proto, port) {
			verdict, network = other, m.Network
		}
	}
	return verdict, network
}

// NamedRanges divides the ports that other networks name into ranges that all rules treat alike.
func (r PortRules) NamedRanges() (ranges []Ports) {
	cuts := map[datapath.Proto][]int{}
	for _, m := range append([]Membership{r.Own}, r.Others...) {
		for _, x := range m.NamedPorts() {
			cuts[x.Proto] = append(cuts[x.Proto], int(x.First), int(x.Last)+1)
		}
	}
	for _, proto := range slices.Sorted(maps.Keys(cuts)) {
		at := slices.Compact(slices.Sorted(slices.Values(cuts[proto])))
		for i := range len(at) - 1 {
			if r.Names(proto, uint16(at[i])) {
				ranges = append(ranges, Ports{proto, uint16(at[i]), uint16(at[i+1] - 1)})
			}
		}
	}
	return ranges
}

// clientZones returns the sets of outside addresses that all rules treat alike.
func (r PortRules) clientZones() []zone {
	all := Policy{Egress: EgressAny}
	for _, m := range append([]Membership{r.Own}, r.Others...) {
		all.Allow = append(all.Allow, m.outsideRules()...)
		all.OnLink = append(all.OnLink, m.Policy.OnLink...)
	}
	return zones(all)
}

// SampleClients returns this host, and an address of each kind that the rules tell apart.
func (r PortRules) SampleClients() []Party {
	clients := []Party{{Host: true}}
	for _, z := range r.clientZones() {
		clients = append(clients, Party{Addr: z.nets[0].Addr()})
	}
	return clients
}

// Elements returns the elements that enforce the rules at the container's addresses on Own.
func (r PortRules) Elements(addrs []netip.Prefix) (elements []datapath.Element) {
	if len(r.Others) == 0 {
		return nil
	}
	clientZones := r.clientZones()
	for _, x := range r.NamedRanges() {
		allows := func(client Party) bool {
			verdict, _ := r.Decide(client, x.Proto, x.First)
			return verdict.Allowed
		}
		var allowed, denied netipx.IPSetBuilder
		for _, z := range clientZones {
			side := &denied
			if allows(Party{Addr: z.nets[0].Addr()}) {
				side = &allowed
			}
			for _, p := range z.nets {
				side.AddPrefix(p)
			}
		}
		for _, a := range addrs {
			server := a.Addr()
			port := datapath.Element{Proto: x.Proto, Port: x.First, More: x.Last - x.First}
			elements = append(elements, portElements(port, server, allows(Party{Host: true}), ofFamily(&allowed, server), ofFamily(&denied, server))...)
		}
	}
	return elements
}

// portElements returns the elements for a range of ports at one address. The shorter list of clients becomes the
// exception, because the kernel is slow to change a long one.
func portElements(port datapath.Element, server netip.Addr, allowsHost bool, allowed, denied []netip.Prefix) []datapath.Element {
	exceptions, deniesRest := allowed, true
	if len(denied) < len(allowed) {
		exceptions, deniesRest = denied, false
	}
	element := func(set datapath.Set, net netip.Prefix, to netip.Addr, deny bool) datapath.Element {
		port.Set, port.Net, port.To, port.Deny = set, net, to, deny
		return port
	}
	at := netip.PrefixFrom(server, server.BitLen())
	elements := []datapath.Element{
		element(datapath.SetPortRuleDefault, at, netip.Addr{}, deniesRest),
		element(datapath.SetPortRuleHost, at, netip.Addr{}, !allowsHost),
	}
	for _, clients := range exceptions {
		elements = append(elements, element(datapath.SetPortRuleClients, clients, server, !deniesRest))
	}
	return elements
}

// ofFamily returns the prefixes of a set that have the IP family of an address.
func ofFamily(b *netipx.IPSetBuilder, a netip.Addr) []netip.Prefix {
	set, _ := b.IPSet() // Only an invalid prefix causes an error.
	return slices.DeleteFunc(set.Prefixes(), func(p netip.Prefix) bool { return p.Addr().Is4() != a.Is4() })
}
