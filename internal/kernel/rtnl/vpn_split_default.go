package rtnl

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// ZeroTier and OpenVPN need no routing rule: they hide the default route behind two /1 routes in the main table. No rule
// can skip those and find the default route, so replies use a copy of it. The number of that table is the instance's link
// group.

// Internet4 and Internet6 stand for the internet in route lookups. No network uses them, and nothing is sent to them.
var Internet4, Internet6 = netip.MustParseAddr("192.0.0.8"), netip.MustParseAddr("2000::1")

// internet returns the address that stands for the internet in the list's IP family.
func (x ruleList) internet() netip.Addr {
	if x.family == unix.AF_INET6 {
		return Internet6
	}
	return Internet4
}

// hasSplitDefault reports whether a /1 route of the main table leads to the address.
func (l *Links) hasSplitDefault(internet netip.Addr) bool {
	routes, err := l.lib.RouteGetWithOptions(internet.AsSlice(), &netlink.RouteGetOptions{FIBMatch: true})
	if err != nil || len(routes) == 0 || routes[0].Dst == nil {
		return false
	}
	bits, _ := routes[0].Dst.Mask.Size()
	return bits == defaultRouteBits && routes[0].Table == unix.RT_TABLE_MAIN
}

// changesSplitDefault reports whether a route message is about a /1 route of IPv4.
func changesSplitDefault(msg []byte) bool {
	return len(msg) >= unix.SizeofRtMsg && msg[0] == unix.AF_INET && msg[1] == defaultRouteBits
}

// withDefaultCopy makes the exemptions that may take the default route take its copy instead.
func withDefaultCopy(list []Exemption) (out []Exemption) {
	for _, e := range list {
		e.defaultCopy = !e.NoDefault && e.Table == 0
		out = append(out, e)
	}
	return out
}

// copiedRoute is a route with its first next hop.
type copiedRoute struct {
	to  netip.Prefix
	hop Hop
}

// bestRoutes returns the route with the lowest metric to each destination in a table, for an address's IP family.
func (l *Links) bestRoutes(ctx context.Context, table uint32, family netip.Addr) (best []copiedRoute, err error) {
	routes, err := l.routes(ctx, table, unix.RTPROT_UNSPEC)
	slices.SortStableFunc(routes, func(a, b RouteEntry) int { return a.Metric - b.Metric })
	seen := map[netip.Prefix]bool{}
	for _, r := range routes {
		if r.To.Addr().Is4() == family.Is4() && r.Type == unix.RTN_UNICAST && len(r.Hops) > 0 && !seen[r.To] {
			seen[r.To] = true
			best = append(best, copiedRoute{r.To, r.Hops[0]})
		}
	}
	return best, err
}

// copyDefault copies the main table's default route for the address, and the other routes through its link.
func (l *Links) copyDefault(ctx context.Context, internet netip.Addr) error {
	routes, err := l.bestRoutes(ctx, unix.RT_TABLE_MAIN, internet)
	if err != nil {
		return err
	}
	uplink := 0
	if i := slices.IndexFunc(routes, func(r copiedRoute) bool { return r.to.Bits() == 0 }); i >= 0 {
		uplink = routes[i].hop.Link
	}
	routes = slices.DeleteFunc(routes, func(r copiedRoute) bool { return r.hop.Link != uplink })
	return l.replaceCopies(ctx, internet, routes)
}

// replaceCopies replaces the copied routes of an address's IP family.
func (l *Links) replaceCopies(ctx context.Context, family netip.Addr, want []copiedRoute) error {
	have, err := l.bestRoutes(ctx, l.change.group, family)
	if err != nil {
		return err
	}
	for _, r := range have {
		if slices.Contains(want, r) {
			continue
		}
		if err := l.lib.RouteDel(l.copyOf(r)); err != nil && !errors.Is(err, unix.ESRCH) {
			return fmt.Errorf("remove the route to %s from table %d: %w", r.to, l.change.group, err)
		}
	}
	for _, r := range want {
		if slices.Contains(have, r) {
			continue
		}
		if err := l.lib.RouteReplace(l.copyOf(r)); err != nil {
			return fmt.Errorf("copy the route to %s to table %d: %w", r.to, l.change.group, err)
		}
	}
	return nil
}

// copyOf returns r in the library's form.
func (l *Links) copyOf(r copiedRoute) *netlink.Route {
	to := &net.IPNet{IP: r.to.Addr().AsSlice(), Mask: net.CIDRMask(r.to.Bits(), r.to.Addr().BitLen())}
	route := &netlink.Route{Table: int(l.change.group), Protocol: routeProtocol, Dst: to, LinkIndex: r.hop.Link}
	if r.hop.Router.IsValid() {
		route.Gw, route.Flags = r.hop.Router.AsSlice(), unix.RTNH_F_ONLINK
	}
	return route
}
