package record

import (
	"crypto/sha256"
	"encoding/binary"
	"net/netip"
	"slices"
)

// RoutedSubnets returns the sorted subnets of a network in mode routed, and nil in other modes.
func (n Network) RoutedSubnets() (list []netip.Prefix) {
	if n.Mode != ModeRouted {
		return nil
	}
	for _, s := range n.Subnets {
		list = append(list, s.Pool)
	}
	slices.SortFunc(list, netip.Prefix.Compare)
	return list
}

// RoutedVNI returns the number under which hosts advertise a network in mode routed, and 0 in other modes. It is a hash
// of the first subnet, in the upper half of the VNIs. All releases must compute the same number.
func (n Network) RoutedVNI() uint32 {
	subnets := n.RoutedSubnets()
	if len(subnets) == 0 {
		return 0
	}
	const half = 1 << 23
	sum := sha256.Sum256([]byte(subnets[0].String()))
	return half + binary.BigEndian.Uint32(sum[:])%half
}
