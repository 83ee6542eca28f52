package datapath

import (
	"net/netip"
	"slices"

	"go4.org/netipx"
)

// LANNets has the addresses that a policy calls lan: the special-purpose ones of IANA's registries (RFC 6890) that no
// public server has, and the IPv6 ranges that embed an IPv4 address. Within NAT64, the embedded address decides.
var LANNets = mustParsePrefixes(
	"0.0.0.0/8", "10.0.0.0/8", "100.64.0.0/10", "127.0.0.0/8", "169.254.0.0/16", "172.16.0.0/12", "192.0.0.0/24",
	"192.0.2.0/24", "192.88.99.0/24", "192.168.0.0/16", "198.18.0.0/15", "198.51.100.0/24", "203.0.113.0/24", "224.0.0.0/3",
	"::/3", "4000::/2", "8000::/1", // all IPv6 addresses outside 2000::/3
	"2001::/23", "2001:db8::/32", "2002::/16", "3fff::/20",
)

// NAT64 is the well-known prefix through which IPv6-only hosts reach IPv4 addresses (RFC 6052).
var NAT64 = netip.MustParsePrefix("64:ff9b::/96")

func mustParsePrefixes(list ...string) (parsed []netip.Prefix) {
	for _, text := range list {
		parsed = append(parsed, netip.MustParsePrefix(text))
	}
	return parsed
}

// WithNAT64 returns the subnets, followed by the NAT64 prefix of each IPv4 subnet.
func WithNAT64(nets []netip.Prefix) []netip.Prefix {
	all := slices.Clone(nets)
	for _, n := range nets {
		if n.Addr().Is4() {
			b, v4 := NAT64.Addr().As16(), n.Addr().As4()
			copy(b[12:], v4[:])
			all = append(all, netip.PrefixFrom(netip.AddrFrom16(b), NAT64.Bits()+n.Bits()))
		}
	}
	return all
}

// LANRanges returns all addresses of lan, in both IP families.
func LANRanges() []netipx.IPRange {
	var b netipx.IPSetBuilder
	for _, n := range LANNets {
		b.AddPrefix(n)
	}
	b.RemovePrefix(NAT64)
	for _, n := range WithNAT64(LANNets)[len(LANNets):] {
		b.AddPrefix(n)
	}
	set, _ := b.IPSet() // Only an invalid prefix causes an error.
	return set.Ranges()
}
