package policy

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/datapath"
)

// In mode routed, a container of another host is a Party with both groups and an address: rules match it by either, but
// not as lan or internet. Both hosts apply the policy, because each is sure only of its own container's groups.

// BetweenMembers reports whether both sides of the rule name a group, or "*".
func (r Rule) BetweenMembers() bool {
	return slices.ContainsFunc(r.From, Peer.inside) && slices.ContainsFunc(r.To, Peer.inside)
}

// ForRouted returns the policy as it applies to a routed network with these subnets. An address in them that no host
// advertises may be in any group, so each deny rule between groups also holds for it as a client. The result is for
// decisions only: its text does not show the difference between advertised and other addresses.
func (p Policy) ForRouted(subnets []netip.Prefix) Policy {
	if len(subnets) == 0 {
		return p
	}
	var unknown []Peer
	for _, s := range subnets {
		unknown = append(unknown, Peer{Kind: KindNet, Net: s, unadvertised: true})
	}
	var added []Rule
	for _, r := range p.Deny {
		if r.BetweenMembers() {
			added = append(added, Rule{From: unknown, To: r.To, Ports: r.Ports})
		}
	}
	p.Deny = slices.Concat(p.Deny, added)
	return p
}

// origin explains a rule that ForRouted has added, and returns "" for others.
func (r Rule) origin() string {
	if !r.From[0].unadvertised {
		return ""
	}
	return " (implied by a deny between groups, because no host advertises the client)"
}

// Path describes the network between two parties.
type Path struct {
	RoutedSubnets []netip.Prefix // the subnets of a routed network; nil in other modes
	SharesGroups  bool           // SharesGroups is set if the groups of a routed network hold across hosts
	AcrossHosts   bool           // AcrossHosts is set if the parties are on different hosts
}

// DecideOn is Decide for a network in any mode. Containers have their Addr too. The policy has the rules of
// [Policy.ForRouted].
func (p Policy) DecideOn(path Path, from, to Party, proto datapath.Proto, port uint16) Decision {
	hasServer := func(subnet netip.Prefix) bool { return subnet.Contains(to.Addr) }
	if from.Member && !to.Member && path.SharesGroups && slices.ContainsFunc(path.RoutedSubnets, hasServer) {
		return p.DecideToUnadvertised(from, to, path.RoutedSubnets, proto, port)
	}
	if from.Member && to.Member && path.AcrossHosts && len(path.RoutedSubnets) > 0 {
		return p.DecideAcrossHosts(from, to, proto, port)
	}
	if from.Member {
		from = from.onOwnHost()
	}
	if to.Member {
		to = to.onOwnHost()
	}
	return p.Decide(from, to, proto, port)
}

// DecideAcrossHosts is Decide for two containers of a routed network on different hosts that have this policy.
func (p Policy) DecideAcrossHosts(from, to Party, proto datapath.Proto, port uint16) Decision {
	if d := p.atClient(from).Decide(from.onOwnHost(), to, proto, port); !d.Allowed {
		return d
	}
	return p.Decide(from, to.onOwnHost(), proto, port)
}

// DecideToUnadvertised is Decide for a container of a routed network in a cluster, and an address in the network's
// subnets that no host advertises.
func (p Policy) DecideToUnadvertised(from, to Party, subnets []netip.Prefix, proto datapath.Proto, port uint16) Decision {
	if d := p.toUnadvertised(from, subnets).Decide(from.onOwnHost(), anyMember, proto, port); !d.Allowed {
		return d
	}
	return p.Decide(from.onOwnHost(), to, proto, port)
}

var (
	anyMember  = Party{Member: true}
	allMembers = []Peer{{Kind: KindMembers}}
)

// atClient returns the policy that a client's host applies to its connections to containers of other hosts. Allow rules
// match as on the server's host: the client also by its address, and the server only by its groups.
func (p Policy) atClient(client Party) Policy {
	result := Policy{Closed: p.Closed, Deny: concerning(p.Deny, p.forDeny(client.onOwnHost()), Rule.senders)}
	for _, r := range concerning(p.Allow, client, Rule.senders) {
		servers := slices.DeleteFunc(slices.Clone(r.To), func(x Peer) bool { return !x.hasMembers() })
		result.Allow = append(result.Allow, Rule{From: allMembers, To: servers, Ports: r.Ports})
	}
	return result
}

// toUnadvertised returns the policy that a client's host applies to its connections to unadvertised addresses in the
// subnets, for which anyMember stands. The server may be in any group, and its host may take the client for an outside
// address. So each allow rule counts that could admit the client.
func (p Policy) toUnadvertised(client Party, subnets []netip.Prefix) Policy {
	isClient := func(x Peer) bool { return x.covers(client) || x.covers(Party{Addr: client.Addr}) }
	isServer := func(x Peer) bool { return x.hasMembers() || slices.ContainsFunc(subnets, x.overlaps) }
	result := Policy{Closed: p.Closed}
	for _, r := range p.Allow {
		if slices.ContainsFunc(r.From, isClient) && slices.ContainsFunc(r.To, isServer) {
			result.Allow = append(result.Allow, Rule{From: allMembers, To: allMembers, Ports: r.Ports})
		}
	}
	return result
}

// overlaps reports whether the Peer matches outside addresses in a subnet.
func (p Peer) overlaps(subnet netip.Prefix) bool {
	return p.Net.Overlaps(subnet) || p.covers(Party{Addr: subnet.Addr()})
}

// routedRow returns the row for an address of a local container, given the row of its groups. It adds the connections
// to other hosts, which rules may allow by the client's address.
func (t *rules) routedRow(r row, a netip.Addr, groups []string) row {
	if len(t.routedSubnets) == 0 {
		return r
	}
	key := t.remoteKey(a, groups)
	if cached, ok := t.routedRows.Load(key); ok {
		return cached.(row)
	}
	r.outOf, r.shutOut = slices.Clone(r.outOf), slices.Clone(r.shutOut)
	client := partyOfKey(key)
	leaving := t.policy.atClient(client)
	for _, server := range t.parties {
		if server.onOtherHost() {
			r.addServer(leaving, client.onOwnHost(), server)
		}
	}
	if t.clustered {
		r.addServer(t.policy.toUnadvertised(client, t.routedSubnets), client.onOwnHost(), party{anyMember, datapath.ClassUnadvertised})
	}
	t.routedRows.Store(key, r)
	return r
}

// onOtherHost reports whether the party is a container on another host of a routed network.
func (p Party) onOtherHost() bool { return p.Member && p.Addr.IsValid() }

// onOwnHost returns a container as its own host sees it: no rule matches its address there.
func (p Party) onOwnHost() Party { return Party{Member: true, Groups: p.Groups} }

// zoneSeparator separates the groups from the zone in the key of a class.
const zoneSeparator = "@"

// zonePart is a prefix of a zone, with the address that stands for the whole zone.
type zonePart struct {
	net    netip.Prefix
	sample string
}

// zonesWithin returns the parts of the zones that overlap the subnets.
func zonesWithin(zones []zone, subnets []netip.Prefix) (list []zonePart) {
	for _, z := range zones {
		for _, n := range z.nets {
			if slices.ContainsFunc(subnets, n.Overlaps) {
				list = append(list, zonePart{n, z.nets[0].Addr().String()})
			}
		}
	}
	return list
}

// remoteKey returns the key of the class of a container on another host: its groups and, in mode routed, its zone.
func (t *rules) remoteKey(a netip.Addr, groups []string) string {
	for _, part := range t.routedZones {
		if part.net.Contains(a) {
			return t.key(groups) + zoneSeparator + part.sample
		}
	}
	return t.key(groups)
}

// partyOfKey returns the container that stands for a class.
func partyOfKey(key string) Party {
	groups, sample, _ := strings.Cut(key, zoneSeparator)
	a, _ := netip.ParseAddr(sample) // a key without a zone yields the zero Addr
	return Party{Member: true, Groups: split(groups), Addr: a}
}
