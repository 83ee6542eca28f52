package nettrace

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/kernel/rtsock"
)

// weftProtocol marks the routes of the plugin.
const weftProtocol = netlink.RouteProtocol('w')

// AddedRoute is a unicast route that an administrator or a routing daemon has added.
type AddedRoute struct {
	To     netip.Prefix
	Hops   []NextHop
	Source netip.Addr
	Table  int // 0 for main
	Metric int
	Static bool // false for the route of a routing daemon
}

// NextHop is one path of a route.
type NextHop struct {
	Via    netip.Addr // the zero Addr for a route without a gateway
	Link   string
	OnLink bool
	Weight int // 0 unless the route has several paths
}

// AddedRoutes returns the routes of all tables that use a link, except those of the kernel and of weft. A missing link
// has none.
func (p *Namespace) AddedRoutes(ctx context.Context, link string) (list []AddedRoute, err error) {
	var all []netlink.Route
	names := map[int]string{}
	err = p.withNetlink(func(h *netlink.Handle) error {
		links, err := rtsock.Dump(ctx, h.LinkList)
		if err != nil {
			return err
		}
		for _, l := range links {
			names[l.Attrs().Index] = l.Attrs().Name
		}
		anyTable := &netlink.Route{Table: unix.RT_TABLE_UNSPEC}
		all, err = rtsock.Dump(ctx, func() ([]netlink.Route, error) {
			return h.RouteListFiltered(unix.AF_UNSPEC, anyTable, netlink.RT_FILTER_TABLE)
		})
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("list routes: %w", err)
	}
	automatic := []netlink.RouteProtocol{unix.RTPROT_KERNEL, unix.RTPROT_REDIRECT, unix.RTPROT_RA, weftProtocol}
	for _, r := range all {
		if r.Type != unix.RTN_UNICAST || r.Dst == nil || slices.Contains(automatic, r.Protocol) {
			continue
		}
		route := addedRoute(r, names)
		if slices.ContainsFunc(route.Hops, func(hop NextHop) bool { return hop.Link == link }) {
			list = append(list, route)
		}
	}
	return list, nil
}

// addedRoute converts a route of netlink. names has the links by index.
func addedRoute(r netlink.Route, names map[int]string) AddedRoute {
	bits, _ := r.Dst.Mask.Size()
	route := AddedRoute{
		To: netip.PrefixFrom(addrOf(r.Dst.IP), bits), Source: addrOf(r.Src), Metric: r.Priority,
		Static: r.Protocol <= unix.RTPROT_STATIC,
	}
	if r.Table != unix.RT_TABLE_MAIN {
		route.Table = r.Table
	}
	hopOf := func(path *netlink.NexthopInfo) NextHop {
		hop := NextHop{Via: addrOf(path.Gw), Link: names[path.LinkIndex], OnLink: path.Flags&unix.RTNH_F_ONLINK != 0}
		if otherFamily, ok := path.Via.(*netlink.Via); ok {
			hop.Via = addrOf(otherFamily.Addr)
		}
		return hop
	}
	for _, path := range r.MultiPath {
		hop := hopOf(path)
		hop.Weight = path.Hops + 1
		route.Hops = append(route.Hops, hop)
	}
	if len(r.MultiPath) == 0 {
		route.Hops = []NextHop{hopOf(&netlink.NexthopInfo{LinkIndex: r.LinkIndex, Gw: r.Gw, Via: r.Via, Flags: r.Flags})}
	}
	return route
}
