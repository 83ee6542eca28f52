package rtnl

import (
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// MatchRoute returns the indexes of the links of the route that packets between two addresses match, and the length of
// its prefix. There are no links if the kernel would not send such packets.
func (l *Links) MatchRoute(from, to netip.Addr) (links []int, bits int) {
	options := &netlink.RouteGetOptions{FIBMatch: true}
	if from.Is4() == to.Is4() {
		options.SrcAddr = from.AsSlice()
	}
	routes, err := l.lib.RouteGetWithOptions(to.AsSlice(), options)
	if err != nil || len(routes) == 0 || routes[0].Type != unix.RTN_UNICAST {
		return nil, 0
	}
	route := routes[0]
	if route.Dst != nil {
		bits, _ = route.Dst.Mask.Size()
	}
	for _, hop := range route.MultiPath {
		links = append(links, hop.LinkIndex)
	}
	if len(links) == 0 {
		links = []int{route.LinkIndex}
	}
	return links, bits
}
