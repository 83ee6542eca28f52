package policy

import (
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/weftnet/weft/internal/datapath"
)

// AllowsAll reports whether every party in from may connect to every party in to.
func (p Policy) AllowsAll(from, to []Party, proto datapath.Proto, port uint16) bool {
	for _, f := range from {
		if slices.ContainsFunc(to, func(t Party) bool { return !p.Decide(f, t, proto, port).Allowed }) {
			return false
		}
	}
	return true
}

// EveryMember returns two parties that stand for all possible containers. A container without groups matches the fewest
// allow rules, and a container with all groups matches the most deny rules.
func (p Policy) EveryMember() []Party {
	return []Party{{Member: true}, {Member: true, Groups: p.Groups()}}
}

// EveryAddress returns parties that stand for all addresses of a subnet: its first address, and each address at which a
// decision can change.
func (p Policy) EveryAddress(subnet netip.Prefix) []Party {
	addrs := []netip.Addr{subnet.Masked().Addr()}
	for _, n := range slices.Concat(datapath.LANNets, p.Subnets()) {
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
