package policy

import (
	"net/netip"
	"slices"

	"github.com/weftnet/weft/internal/datapath"
)

func prefixes(list ...string) []netip.Prefix {
	out := make([]netip.Prefix, len(list))
	for i, s := range list {
		out[i] = netip.MustParsePrefix(s)
	}
	return out
}

// Private reports whether the address is private: on a LAN, or otherwise not on the internet.
func Private(a netip.Addr) bool {
	a = Behind(a)
	return slices.ContainsFunc(datapath.LANNets, func(p netip.Prefix) bool { return p.Contains(a) })
}

// MixesPrivateAndPublic reports whether a subnet has addresses of both kinds, as 0.0.0.0/0 does.
func MixesPrivateAndPublic(subnet netip.Prefix) bool {
	return slices.ContainsFunc(datapath.LANNets, func(p netip.Prefix) bool { return subnet.Bits() < p.Bits() && subnet.Contains(p.Addr()) })
}

// Behind returns the IPv4 address embedded in a NAT64 address. It returns any other address unchanged, except that it
// unmaps it and removes its zone.
func Behind(a netip.Addr) netip.Addr {
	a = a.Unmap().WithZone("")
	if datapath.NAT64.Contains(a) {
		b := a.As16()
		return netip.AddrFrom4([4]byte(b[12:]))
	}
	return a
}
