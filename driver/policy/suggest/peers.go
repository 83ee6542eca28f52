package suggest

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/policy/connections"
)

// naming chooses the words by which rules name the ends of connections.
type naming struct {
	Traffic
	// spread counts the different combinations of groups in which each group occurs.
	spread map[string]int
	// subnets has those that the present policy allows within lan or within internet. A suggestion does not widen them.
	subnets []netip.Prefix
}

func newNaming(t Traffic) naming {
	combinations := map[string][]string{}
	for _, m := range t.network.Members {
		combinations[strings.Join(m.Groups, ",")] = m.Groups
	}
	for _, c := range t.seen {
		combinations[strings.Join(c.From.Groups, ",")] = c.From.Groups
		combinations[strings.Join(c.To.Groups, ",")] = c.To.Groups
	}
	subnets := slices.DeleteFunc(policy.Policy{Allow: t.present.Allow}.Subnets(), policy.MixesPrivateAndPublic)
	n := naming{Traffic: t, spread: map[string]int{}, subnets: subnets}
	for _, groups := range combinations {
		for _, group := range groups {
			n.spread[group]++
		}
	}
	return n
}

var (
	allContainers  = []policy.Peer{{Kind: policy.KindMembers}}
	lanAndInternet = []policy.Peer{{Kind: policy.KindLAN}, {Kind: policy.KindInternet}}
)

// peers returns the side of a rule that covers an end. list is the index of the end's list.
func (n naming) peers(e connections.End, list int) []policy.Peer {
	switch e.Kind {
	case connections.Host, connections.Gateway:
		return []policy.Peer{{Kind: policy.KindHost}}
	case connections.Outside:
		return n.outsidePeers(e.Address, n.lists[list].Context)
	default:
		return n.containerPeers(e.Groups)
	}
}

// containerPeers returns the group that the fewest other kinds of containers have, or * if rules can name none.
func (n naming) containerPeers(groups []string) []policy.Peer {
	usable := slices.DeleteFunc(slices.Clone(groups), func(group string) bool { return !policy.CanAllow(group) })
	if len(usable) == 0 {
		return allContainers
	}
	narrowest := slices.MinFunc(usable, func(a, b string) int { return cmp.Or(cmp.Compare(n.spread[a], n.spread[b]), cmp.Compare(a, b)) })
	return []policy.Peer{{Kind: policy.KindGroup, Group: narrowest}}
}

// outsidePeers returns lan or internet, unless the address is in a subnet of the present rules or of a routed network.
func (n naming) outsidePeers(a netip.Addr, c connections.Context) []policy.Peer {
	contains := func(subnet netip.Prefix) bool { return subnet.Contains(a) }
	subnets := slices.DeleteFunc(slices.Concat(n.subnets, c.RoutedSubnets), func(subnet netip.Prefix) bool { return !contains(subnet) })
	switch {
	case len(subnets) > 0:
		smallest := slices.MaxFunc(subnets, func(a, b netip.Prefix) int { return cmp.Compare(a.Bits(), b.Bits()) })
		return []policy.Peer{{Kind: policy.KindNet, Net: smallest.Masked()}}
	case policy.Private(a):
		return []policy.Peer{{Kind: policy.KindLAN}}
	case slices.ContainsFunc(c.OnLink, contains):
		return lanAndInternet
	}
	return []policy.Peer{{Kind: policy.KindInternet}}
}
