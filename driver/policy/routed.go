package policy

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/datapath"
)

// In mode routed, a container of another host is a Party with both groups and an address: rules match it by either, but
// not as lan or internet. The client's host applies the deny rules, and the server's host the whole policy.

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

// DecideAcrossHosts is Decide for two containers of a routed network on different hosts that have this policy.
func (p Policy) DecideAcrossHosts(from, to Party, proto datapath.Proto, port uint16) Decision {
	if d := p.atClient().Decide(from.onOwnHost(), to, proto, port); !d.Allowed {
		return d
	}
	return p.Decide(from, to.onOwnHost(), proto, port)
}

// atClient returns the part of the policy that a host applies to connections to containers of other hosts.
func (p Policy) atClient() Policy { return Policy{Deny: p.Deny} }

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
