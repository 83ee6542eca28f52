package options

import (
	"net/netip"
	"slices"
)

// commonSubnets is where sites that use 172.16.0.0/12 begin to number their own networks. If one of these lies behind
// the default route, the host knows nothing of it, and a bridge with its subnet makes it unreachable.
var commonSubnets = netip.MustParsePrefix("172.16.0.0/17")

// rareRanges begin in 172.16.0.0/16, which Docker's IPAM never takes, and away from round numbers such as 172.16.200.0.
var rareRanges = []Range{
	{netip.MustParsePrefix("172.16.176.0/20"), 24},
	{netip.MustParsePrefix("172.16.0.0/12"), 24},
}

// IsCommonSubnet reports whether a subnet lies in the part of 172.16.0.0/12 that [ChooseRare] leaves out.
func IsCommonSubnet(subnet netip.Prefix) bool { return commonSubnets.Contains(subnet.Addr()) }

// ChooseRare is [Choose] for 172.16.0.0/12 without the subnets that sites commonly use. It reports whether one was free.
func ChooseRare(bits int, avoid []netip.Prefix) (netip.Prefix, bool) {
	subnet, err := Choose(rareRanges, bits, append(slices.Clip(avoid), commonSubnets))
	return subnet, err == nil
}
