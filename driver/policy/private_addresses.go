package policy

import (
	"net/netip"
	"slices"
)

// privateNets has the special-purpose addresses of IANA's registries (RFC 6890) that no public server has, and the IPv6
// ranges that embed an IPv4 address. For a NAT64 address, the embedded address decides: see Behind.
var privateNets = prefixes(
	"0.0.0.0/8", "10.0.0.0/8", "100.64.0.0/10", "127.0.0.0/8", "169.254.0.0/16", "172.16.0.0/12", "192.0.0.0/24",
	"192.0.2.0/24", "192.88.99.0/24", "192.168.0.0/16", "198.18.0.0/15", "198.51.100.0/24", "203.0.113.0/24", "224.0.0.0/3",
	"::/3", "4000::/2", "8000::/1", // all IPv6 addresses outside 2000::/3
	"2001::/23", "2001:db8::/32", "2002::/16", "3fff::/20",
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
	return slices.ContainsFunc(privateNets, func(p netip.Prefix) bool { return p.Contains(a) })
}

// MixesPrivateAndPublic reports whether a subnet has addresses of both kinds, as 0.0.0.0/0 does.
func MixesPrivateAndPublic(subnet netip.Prefix) bool {
	return slices.ContainsFunc(privateNets, func(p netip.Prefix) bool { return subnet.Bits() < p.Bits() && subnet.Contains(p.Addr()) })
}

// nat64 is the well-known prefix through which IPv6-only hosts reach IPv4 addresses (RFC 6052).
var nat64 = netip.MustParsePrefix("64:ff9b::/96")

// Behind returns the IPv4 address embedded in a NAT64 address. It returns any other address unchanged, except that it
// unmaps it and removes its zone.
func Behind(a netip.Addr) netip.Addr {
	a = a.Unmap().WithZone("")
	if nat64.Contains(a) {
		b := a.As16()
		return netip.AddrFrom4([4]byte(b[12:]))
	}
	return a
}

// withNAT64 returns the subnets, followed by the NAT64 prefix of each IPv4 subnet.
func withNAT64(nets []netip.Prefix) []netip.Prefix {
	all := slices.Clone(nets)
	for _, n := range nets {
		if n.Addr().Is4() {
			b, v4 := nat64.Addr().As16(), n.Addr().As4()
			copy(b[12:], v4[:])
			all = append(all, netip.PrefixFrom(netip.AddrFrom16(b), nat64.Bits()+n.Bits()))
		}
	}
	return all
}
