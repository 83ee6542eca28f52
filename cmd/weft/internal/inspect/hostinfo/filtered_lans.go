package hostinfo

import (
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/kernel/sysctl"
)

// filteringTable returns the routing table, such as a VPN's, because of which a strict rp_filter drops the ARP requests
// of a link's neighbors. It returns 0 if there is none, or if the kernel does not tell.
func filteringTable(h *netlink.Handle, link *netlink.LinkAttrs, addrs []netip.Prefix) int {
	usesARP := link.RawFlags&(unix.IFF_NOARP|unix.IFF_LOOPBACK) == 0
	if !usesARP || len(addrs) == 0 || link.MasterIndex != 0 { // a VRF has its own routes
		return 0
	}
	if strict, err := sysctl.New().Strict(link.Name); err != nil || !strict {
		return 0
	}
	for _, own := range addrs {
		neighbor := own.Masked().Addr().Next()
		for slices.ContainsFunc(addrs, func(a netip.Prefix) bool { return a.Addr() == neighbor }) {
			neighbor = neighbor.Next()
		}
		if !neighbor.Is4() || !own.Contains(neighbor) {
			continue
		}
		routes, err := h.RouteGetWithOptions(neighbor.AsSlice(), &netlink.RouteGetOptions{SrcAddr: own.Addr().AsSlice()})
		if err != nil || len(routes) == 0 {
			continue
		}
		if r := routes[0]; r.Type == unix.RTN_UNICAST && r.LinkIndex != link.Index && r.Table != unix.RT_TABLE_MAIN {
			return r.Table
		}
	}
	return 0
}
