package policy

import (
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/weftnet/weft/internal/datapath"
)

// AllowsAll reports whether each party of one list may connect to each of another.
func (p Policy) AllowsAll(from, to []Party, proto datapath.Proto, port uint16) bool {
	for _, f := range from {
		if slices.ContainsFunc(to, func(t Party) bool { return !p.Decide(f, t, proto, port).Allowed }) {
			return false
		}
	}
	return true
}

// EveryMember returns parties that stand for all possible containers: the one without groups has the fewest allow
// rules, and the one with all groups the most deny rules.
func (p Policy) EveryMember() []Party {
	return []Party{{Member: true}, {Member: true, Groups: p.Groups()}}
}

// EveryAddress returns parties that stand for all addresses of a subnet: the first one, and each at which a decision
// can change.
func (p Policy) EveryAddress(subnet netip.Prefix) []Party {
	addrs := []netip.Addr{subnet.Masked().Addr()}
	for _, n := range slices.Concat(privateNets, p.Subnets()) {
		addrs = append(addrs, n.Addr(), netipx.PrefixLastIP(n).Next())
	}
	slices.SortFunc(addrs, netip.Addr.Compare)
	var list []Party
	for _, a := range slices.Compact(addrs) {
		if subnet.Contains(a) {
			list = append(list, Party{Addr: a})
		}
	}
	return list
}
