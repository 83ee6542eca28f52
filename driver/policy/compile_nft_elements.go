package policy

import (
	"encoding/binary"
	"hash/fnv"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/weftnet/weft/internal/datapath"
)

// Table is a network's policy in the form that the kernel keeps: who may reach a container, and whom it may reach. It
// is immutable. A network without a policy has a nil Table.
type Table struct {
	*rules
	others map[netip.Addr]Party
}

// rules is the part of a Table that depends only on the policy and on the combinations of groups in use, not on
// individual containers.
type rules struct {
	policy       Policy
	place        Place
	named        []string        // the groups that the policy names; a container's other groups do not matter
	former       map[string]bool // the former groups that matter; each counts as a combination, even alone
	combinations []string        // the combinations of named groups that are in use, joined by commas; see also remoteKey
	parties      []party
	classes      map[string]datapath.Class // the class of each combination of named groups
	zones        []zone
	routedZones  []zonePart            // the zones in the subnets of a routed network; nil in other modes
	rows         map[string]func() row // the row of each combination of named groups, computed when the first container needs it

	routedSubnets []netip.Prefix // the subnets of a routed network; nil in other modes
	routedRows    *sync.Map      // the results of routedRow, by remoteKey
	clustered     bool           // clustered is set if a routed network shares its groups with other hosts

	dependsOnLink bool // dependsOnLink is set if the policy tells lan from internet
}

// Place names the links through which the containers of a network are reached.
type Place struct {
	Bridge string
	LAN    bool   // LAN is set if devices other than containers are on the bridge
	Tunnel string // the VXLAN device to the network's containers on other hosts; "" if there is none
	NoIPv6 bool   // NoIPv6 is set if the network has no IPv6 subnet
	// Switched is set if the host neither routes for the network nor has an address on it. Containers are then known
	// by their ports alone, because others may have their addresses.
	Switched bool
	Twin     bool // Twin is set for an overlapping network, whose flows are recorded with the client's bridge port
	// OwnDNS is set if weft answers DNS queries at the gateway's address. It follows the policy itself.
	OwnDNS bool
}

// withoutIPv6 reports whether no container has an IPv6 address. On a LAN, they may get one from a router's advertisement.
func (at Place) withoutIPv6() bool { return at.NoIPv6 && !at.LAN }

// Container is a container on this host.
type Container struct {
	Port   string // the container's bridge port; "" if it is not connected
	Addrs  []netip.Prefix
	Groups []string
	// OtherAddrs has the container's addresses on other networks, to which its published ports may lead.
	OtherAddrs []netip.Addr
}

// party is a Party with its class, the number by which the kernel's sets identify it.
type party struct {
	Party
	class datapath.Class
}

// row is the template of the set elements for a container with certain groups. It lacks the container's port and
// addresses.
type row struct {
	into, outOf []datapath.Element
	shutOut     []datapath.Class
	closesDNS   bool
}

// NewTable returns the Table of a network without containers, or nil if the policy restricts nothing.
func NewTable(p Policy, at Place) *Table { return NewRoutedTable(p, at, nil) }

// NewRoutedTable is NewTable for a network whose containers on other hosts are reached by routes to the subnets.
func NewRoutedTable(p Policy, at Place, subnets []netip.Prefix) *Table {
	if p.Zero() || at.Bridge == "" {
		return nil
	}
	return newTable(p.ForRouted(subnets), at, subnets)
}

// newTable is NewRoutedTable for a policy that has the rules of [Policy.ForRouted].
func newTable(p Policy, at Place, subnets []netip.Prefix) *Table {
	r := &rules{policy: p, place: at, named: p.Groups(), former: p.formerEntries(), routedSubnets: subnets}
	r.dependsOnLink = p.TellsLANFromInternet()
	if at.withoutIPv6() {
		p.OnLink = nil // Only the proxy of published ports has IPv6 clients, and it needs no zone.
	}
	r.zones = zones(p)
	r.routedZones = zonesWithin(r.zones, subnets)
	return &Table{rules: r.withCombinations(nil)}
}

// withCombinations returns a copy of the rules for the given combinations of groups.
func (t *rules) withCombinations(combinations []string) *rules {
	new := *t
	new.combinations, new.zones, new.classes, new.rows = combinations, slices.Clone(t.zones), map[string]datapath.Class{}, map[string]func() row{}
	new.routedRows = &sync.Map{}
	keys := slices.Concat([]string{""}, t.named, combinations)
	slices.Sort(keys)
	taken := map[datapath.Class]bool{0: true, datapath.ClassHost: true, datapath.ClassUnadvertised: true}
	number := func(name string) datapath.Class {
		h := fnv.New32a()
		_, _ = h.Write([]byte(name)) // writing to a hash never fails
		c := datapath.Class(binary.BigEndian.Uint16(h.Sum(nil)[2:]))
		for taken[c] {
			c++
		}
		taken[c] = true
		return c
	}
	new.parties = []party{{Party{Host: true}, datapath.ClassHost}}
	for i, z := range new.zones {
		new.zones[i].class = number(z.name + " ") // the appended space character keeps zone names distinct from group names
		new.parties = append(new.parties, party{Party{Addr: z.nets[0].Addr()}, new.zones[i].class})
	}
	for _, k := range keys {
		c := partyOfKey(k)
		new.classes[k] = number(k)
		new.parties = append(new.parties, party{c, new.classes[k]})
		new.rows[k] = sync.OnceValue(func() row { return new.row(c) })
	}
	return &new
}

func split(key string) []string {
	if key == "" {
		return nil
	}
	return strings.Split(key, ",")
}

// key returns those of the given groups that the policy names, joined by commas.
func (t *rules) key(groups []string) string {
	return strings.Join(slices.DeleteFunc(slices.Clone(groups), func(g string) bool {
		_, ok := slices.BinarySearch(t.named, g)
		return !ok && !t.former[g]
	}), ",")
}

// Network returns the elements that do not belong to a local container.
func (t *Table) Network() []datapath.Element {
	if t == nil {
		return nil
	}
	out := []datapath.Element{{Set: datapath.SetPoliced, Link: t.place.Bridge}}
	out = append(out, t.zoneElements(t.place.Bridge, datapath.BridgeZones)...)
	if t.place.Twin && t.place.Tunnel != "" {
		out = append(out, datapath.Element{Set: datapath.SetFrameTwins, Link: t.place.Tunnel})
	}
	return append(out, t.remoteElements()...)
}

// Container returns the elements of a container, or none if it has no port, or a combination of groups that the Table
// does not know.
func (t *Table) Container(c Container) []datapath.Element {
	if t == nil || c.Port == "" || !t.Knows(c.Groups) {
		return nil
	}
	key, port := t.key(c.Groups), c.Port
	r, class := t.rows[key](), t.classes[key]
	out := []datapath.Element{{Set: datapath.SetFramePort, Link: port, Class: class}}
	put := func(r row, at datapath.Element, into, outOf, shutIn, shutOut datapath.Set) {
		add := func(set datapath.Set, list []datapath.Element) {
			for _, e := range list {
				e.Set, e.Link, e.Net = set, at.Link, at.Net
				out = append(out, e)
			}
		}
		add(into, r.into)
		add(outOf, r.outOf)
		if t.policy.Closed {
			at.Set = shutIn
			out = append(out, at)
		}
		for _, c := range r.shutOut {
			at.Set, at.Class = shutOut, c
			out = append(out, at)
		}
	}
	put(r, datapath.Element{Link: port}, datapath.SetFrameInto, datapath.SetFrameOutOf, datapath.SetFrameShutIn, datapath.SetFrameShutOut)
	if t.place.Twin {
		out = append(out, datapath.Element{Set: datapath.SetFrameTwins, Link: port})
	}
	if t.place.Switched {
		return out
	}
	for _, a := range c.Addrs {
		host := netip.PrefixFrom(a.Addr(), a.Addr().BitLen())
		out = append(out, datapath.Element{Set: datapath.SetMember, Net: host, Class: class})
		put(t.routedRow(r, a.Addr(), c.Groups), datapath.Element{Net: host}, datapath.SetInto, datapath.SetOutOf, datapath.SetShutIn, datapath.SetShutOut)
		if r.closesDNS && !t.place.OwnDNS {
			out = append(out, datapath.Element{Set: datapath.SetNoGatewayDNS, Net: host})
		}
	}
	for _, a := range c.OtherAddrs {
		out = append(out, datapath.Element{Set: datapath.SetMemberAlias, Link: t.place.Bridge, Net: netip.PrefixFrom(a, a.BitLen()), Class: class})
	}
	if t.place.LAN {
		out = append(out, t.zoneElements(port, datapath.PortZones)...)
	}
	return out
}

// Empty returns the groups of the policy that no container has, on this host or on other hosts. A former group
// counts if a deny rule names it.
func (t *Table) Empty(here []Container) []string {
	if t == nil {
		return nil
	}
	has := map[string]bool{}
	for _, c := range here {
		for _, g := range t.policy.GroupsForDeny(c.Groups) {
			has[g] = true
		}
	}
	for _, o := range t.others {
		for _, g := range t.policy.GroupsForDeny(o.Groups) {
			has[g] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(t.named), func(g string) bool { return has[g] })
}

// row returns the elements for traffic between a container and all other parties.
func (t *rules) row(c Party) (r row) {
	r.closesDNS = t.policy.ClosesDNS(c.Groups)
	// Keep only the rules that concern this container, because there may be thousands of rules.
	into, outOf := t.policy, t.policy
	into.Egress = t.policy.Leaving()
	outOf.Egress = into.Egress
	denied := t.policy.forDeny(c)
	into.Allow, into.Deny = concerning(into.Allow, c, Rule.receivers), concerning(into.Deny, denied, Rule.receivers)
	outOf.Allow, outOf.Deny = concerning(outOf.Allow, c, Rule.senders), concerning(outOf.Deny, denied, Rule.senders)
	for _, o := range t.parties {
		for _, e := range into.between(o.Party, c) {
			e.Class = o.class
			r.into = append(r.into, e)
		}
		if !o.onOtherHost() { // routedRow adds those
			r.addServer(outOf, c, o)
		}
	}
	return r
}

// addServer adds the elements for a container's connections to a server.
func (r *row) addServer(p Policy, client Party, server party) {
	for _, e := range p.between(client, server.Party) {
		e.Class = server.class
		r.outOf = append(r.outOf, e)
	}
	if p.deniesByDefault(server.Party) {
		r.shutOut = append(r.shutOut, server.class)
	}
}

func (r Rule) senders() []Peer   { return r.From }
func (r Rule) receivers() []Peer { return r.To }

// concerning returns the rules that cover the container on the given side.
func concerning(rules []Rule, c Party, side func(Rule) []Peer) (list []Rule) {
	for _, r := range rules {
		if slices.ContainsFunc(side(r), func(p Peer) bool { return p.covers(c) }) {
			list = append(list, r)
		}
	}
	return list
}

// deniesByDefault reports whether traffic to the party is dropped unless a rule allows it.
func (p Policy) deniesByDefault(to Party) bool {
	if to.Member {
		return p.Closed
	}
	leaving := p.Leaving()
	return !leaving.covers(to) || !leaving.covers(p.asLAN(to))
}

// list holds the ports of several rules. The field all is set if one of the rules covers all packets.
type list struct {
	ports []Ports
	all   bool
}

func (l list) covers(proto datapath.Proto, port uint16) bool {
	return l.all || slices.ContainsFunc(l.ports, func(x Ports) bool { return x.cover(proto, port) })
}

// portsBetween returns the ports of the rules that cover traffic from one party to another.
func portsBetween(rules []Rule, from, to Party) (l list) {
	for _, r := range rules {
		if r.matchesParties(from, to) {
			l.all = l.all || len(r.Ports) == 0
			l.ports = append(l.ports, r.Ports...)
		}
	}
	return l
}

// passage says which packets from one party to another pass.
type passage struct {
	open        bool // open is set if packets pass that no rule covers
	allow, deny list
}

func (v passage) allows(proto datapath.Proto, port uint16) bool {
	return (v.open || v.allow.covers(proto, port)) && !v.deny.covers(proto, port)
}

// allowsRest reports whether the packets pass whose ports no rule names.
func (v passage) allowsRest() bool { return (v.open || v.allow.all) && !v.deny.all }

// passageBetween is decideOnce for all packets from one party to another.
func (p Policy) passageBetween(from, to Party) passage {
	open := !p.Closed
	if !to.Member {
		open = p.Leaving().covers(to)
	}
	return passage{open, portsBetween(p.Allow, from, to), portsBetween(p.Deny, p.forDeny(from), p.forDeny(to))}
}

// between returns the elements for packets from one party to another. The kernel applies the most specific match: a
// single port, then a block of ports, then all packets, then the default.
func (p Policy) between(from, to Party) []datapath.Element {
	first := p.passageBetween(from, to)
	second, named := first, slices.Concat(first.allow.ports, first.deny.ports)
	if p.isOnLink(from) || p.isOnLink(to) {
		second = p.passageBetween(p.asLAN(from), p.asLAN(to))
		named = slices.Concat(named, second.allow.ports, second.deny.ports)
	}
	open := !p.deniesByDefault(to)
	rest := first.allowsRest() && second.allowsRest()
	var out []datapath.Element
	if rest != open {
		out = append(out, datapath.Element{Deny: !rest})
	}
	cuts := map[datapath.Proto][]int{} // the ports at which the verdict may change
	for _, x := range named {
		cuts[x.Proto] = append(cuts[x.Proto], int(x.First), int(x.Last)+1)
	}
	for _, proto := range slices.Sorted(maps.Keys(cuts)) {
		at := append(cuts[proto], 0, 1<<16)
		slices.Sort(at)
		at = slices.Compact(at)
		allows := func(i int) bool {
			return first.allows(proto, uint16(at[i])) && second.allows(proto, uint16(at[i]))
		}
		for i := 0; i < len(at)-1; i++ {
			low, allowed := at[i], allows(i)
			for i+2 < len(at) && allows(i+1) == allowed {
				i++
			}
			if allowed == rest {
				continue
			}
			e := datapath.Element{Proto: proto, Port: uint16(low), More: uint16(at[i+1] - 1 - low), Deny: !allowed}
			out = append(out, e.InPortBlocks()...)
			if proto == ICMP {
				e.Proto = ICMPv6
				out = append(out, e)
			}
		}
	}
	return out
}
