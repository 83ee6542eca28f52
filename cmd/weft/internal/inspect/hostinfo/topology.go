package hostinfo

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/kernel/rtsock"
)

// Topology describes how the host is connected.
type Topology struct {
	Links  []Link
	Routes []Route // as in Host
	// Gateways has the IPv4 default routes of the main table, the preferred one first. VPNs that use another table or
	// two /1 routes are not among them.
	Gateways []Gateway
	Vendor   string // as in Host
}

// Gateway is a next hop of a default route.
type Gateway struct {
	Link   string
	Router netip.Addr // zero on a point-to-point link
}

// ReadTopology reads the links and routes. It needs no privileges. sys is the path of sysfs.
func ReadTopology(ctx context.Context, sys string) (t Topology, err error) {
	t.Links, t.Routes, _, err = network(ctx, sys)
	if err != nil {
		return t, err
	}
	t.Vendor = vendor(sys)
	t.Gateways, err = gateways(ctx)
	return t, err
}

// vendor returns the vendor of the machine or hypervisor, or "".
func vendor(sys string) string { return line(filepath.Join(sys, "class/dmi/id/sys_vendor")) }

func gateways(ctx context.Context) (list []Gateway, err error) {
	h, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return nil, fmt.Errorf("open netlink: %w", err)
	}
	defer h.Close()
	if err := h.SetSocketTimeout(rtsock.Timeout); err != nil {
		return nil, fmt.Errorf("set netlink timeout: %w", err)
	}
	routes, err := rtsock.Dump(ctx, func() ([]netlink.Route, error) {
		return h.RouteListFiltered(netlink.FAMILY_V4, &netlink.Route{Table: unix.RT_TABLE_MAIN}, netlink.RT_FILTER_TABLE)
	})
	if err != nil {
		return nil, fmt.Errorf("list routes: %w", err)
	}
	slices.SortStableFunc(routes, func(a, b netlink.Route) int { return cmp.Compare(a.Priority, b.Priority) })
	for _, r := range routes {
		if to, _ := prefix(r.Dst); to.Bits() > 0 || r.Type != unix.RTN_UNICAST {
			continue
		}
		for _, hop := range append(r.MultiPath, &netlink.NexthopInfo{LinkIndex: r.LinkIndex, Gw: r.Gw}) {
			if hop.LinkIndex == 0 {
				continue
			}
			link, err := h.LinkByIndex(hop.LinkIndex)
			if err != nil {
				return nil, fmt.Errorf("find the link of the default route: %w", err)
			}
			router, _ := netip.AddrFromSlice(hop.Gw)
			list = append(list, Gateway{Link: link.Attrs().Name, Router: router.Unmap()})
		}
	}
	return list, nil
}
