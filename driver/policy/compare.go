package policy

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/weftnet/weft/internal/datapath"
)

// maxComparisons limits the work of [Policy.Within], counted in peers of rules.
const maxComparisons = 1 << 27

// Within reports whether p allows no connection that q forbids, whatever groups the containers and whatever on-link
// prefixes the host have. If that is hard to tell, it returns false.
func (p Policy) Within(q Policy) bool {
	if q.Zero() || p.String() == q.String() {
		return true
	}
	onLink := []netip.Prefix{netip.MustParsePrefix("2000::/3")}
	return p.withinOnHost(q) && p.WithOnLink(onLink).withinOnHost(q.WithOnLink(onLink))
}

// withinOnHost is Within for the on-link prefixes that both policies have.
func (p Policy) withinOnHost(q Policy) bool {
	both := Policy{Allow: slices.Concat(p.Allow, q.Allow), Deny: slices.Concat(p.Deny, q.Deny), OnLink: p.OnLink}
	groups, ports := both.Groups(), both.samplePorts()
	members := []Party{{Member: true}}
	for _, group := range groups {
		members = append(members, Party{Member: true, Groups: []string{group}})
	}
	parties := slices.Concat(members, both.sampleOutsiders())
	peers := len(both.Allow) + len(both.Deny) + len(both.peers(KindGroup, KindNet))
	if len(members)*len(parties)*len(ports) > maxComparisons/(1+peers) {
		return false
	}
	for _, member := range members {
		for _, other := range parties {
			for _, port := range ports {
				if p.opens(q, groups, member, other, port) || p.opens(q, groups, other, member, port) {
					return false
				}
			}
		}
	}
	return true
}

// opens reports whether p may allow a connection that q forbids. A deny rule also holds if the containers are in further
// groups, whose allow rules would override a default.
func (p Policy) opens(q Policy, groups []string, from, to Party, port Ports) bool {
	covers := func(r Rule) bool {
		return r.covers(from, to, port.Proto, port.First) || r.covers(p.asLAN(from), p.asLAN(to), port.Proto, port.First)
	}
	if slices.ContainsFunc(p.Deny, covers) || q.Decide(from, to, port.Proto, port.First).Allowed {
		return false
	}
	if slices.ContainsFunc(q.Deny, covers) {
		from.Groups, to.Groups = groups, groups
	}
	p.Deny = nil
	return p.Decide(from, to, port.Proto, port.First).Allowed
}

// samplePorts returns the first port of each range that all rules treat alike, and a protocol that no rule can name.
func (p Policy) samplePorts() []Ports {
	const gre datapath.Proto = 47
	samples := map[Ports]bool{{Proto: gre}: true}
	for _, r := range slices.Concat(p.Allow, p.Deny) {
		for _, x := range r.Ports {
			samples[Ports{Proto: x.Proto, First: x.First}] = true
			samples[Ports{Proto: x.Proto, First: x.Last + 1}] = true
		}
	}
	return slices.Collect(maps.Keys(samples))
}

// sampleOutsiders returns this host, and an address of each range that all rules treat alike.
func (p Policy) sampleOutsiders() []Party {
	named := p.Subnets()
	samples := map[string]Party{"host": {Host: true}}
	for _, subnet := range withNAT64(slices.Concat(everywhere, privateNets, named, p.OnLink)) {
		for _, a := range []netip.Addr{subnet.Addr(), netipx.PrefixLastIP(subnet).Next()} {
			if !a.IsValid() {
				continue
			}
			party := Party{Addr: a}
			var around []netip.Prefix
			for _, n := range named {
				if (Peer{Kind: KindNet, Net: n}).covers(party) {
					around = append(around, n)
				}
			}
			samples[fmt.Sprint(Private(a), p.isOnLink(party), around)] = party
		}
	}
	return slices.Collect(maps.Values(samples))
}
