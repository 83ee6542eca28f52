package kernel

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/rtnl"
)

// DefaultRoute returns the interface of the host's default route with the lowest metric, IPv4 before
// IPv6, and the route's MTU in bytes: its own limit or that of the interface. Without a default
// route, it returns "" and 1500. The interface is that of the main table. The MTU also fits a VPN that
// overrides this route.
func (k *Kernel) DefaultRoute(ctx context.Context) (link string, mtu int, err error) {
	link, mtu, err = k.mainDefaultRoute(ctx)
	if actual, found := k.internetMTU(); found {
		mtu = min(mtu, actual)
	}
	return link, mtu, err
}

// internetMTU returns the MTU of the route that the host's routing rules choose for the internet, IPv4 before IPv6.
func (k *Kernel) internetMTU() (mtu int, found bool) {
	for _, a := range []netip.Addr{rtnl.Internet4, rtnl.Internet6} {
		routes, err := k.links.RouteTo(a)
		if err != nil || len(routes) == 0 {
			continue
		}
		if link, err := k.links.At(routes[0].LinkIndex); err == nil {
			return min(link.MTU, cmp.Or(routes[0].MTU, link.MTU)), true
		}
	}
	return 0, false
}

// mainDefaultRoute is DefaultRoute for the main table alone.
func (k *Kernel) mainDefaultRoute(ctx context.Context) (link string, mtu int, err error) {
	routes, err := k.links.Routes(ctx, unix.RT_TABLE_MAIN)
	if err != nil {
		return "", 0, err
	}
	best := bestDefaultRoute(routes)
	if best == nil {
		return "", datapath.DefaultMTU, nil
	}
	mtu = best.MTU
	for _, h := range best.Hops {
		l, err := k.links.At(h.Link)
		if errors.Is(err, datapath.ErrAbsent) {
			continue
		}
		if err != nil {
			return "", 0, err
		}
		link = cmp.Or(link, l.Name)
		if mtu == 0 || l.MTU < mtu {
			mtu = l.MTU
		}
	}
	return link, cmp.Or(mtu, datapath.DefaultMTU), nil
}

// bestDefaultRoute returns the default route with the lowest metric, IPv4 before IPv6, or nil if there is
// none.
func bestDefaultRoute(routes []rtnl.RouteEntry) *rtnl.RouteEntry {
	list := defaultRoutes(routes)
	if len(list) == 0 {
		return nil
	}
	return &list[0]
}

// defaultRoutes returns the default routes by metric, IPv4 before IPv6.
func defaultRoutes(routes []rtnl.RouteEntry) []rtnl.RouteEntry {
	list := only(routes, func(r rtnl.RouteEntry) bool { return r.To.Bits() <= 0 && r.Type == unix.RTN_UNICAST })
	slices.SortStableFunc(list, func(a, b rtnl.RouteEntry) int {
		return cmp.Or(a.To.Addr().Compare(b.To.Addr()), cmp.Compare(a.Metric, b.Metric))
	})
	return list
}

// Routers returns the routers of the default routes through a link, in the main table, the lowest
// metric first. A missing link has none.
func (k *Kernel) Routers(ctx context.Context, link string) ([]netip.Addr, error) {
	x, err := k.links.Get(link)
	if errors.Is(err, datapath.ErrAbsent) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	routes, err := k.links.RoutesThrough(ctx, x.Index)
	if err != nil {
		return nil, err
	}
	slices.SortStableFunc(routes, func(a, b rtnl.RouteEntry) int { return a.Metric - b.Metric })
	var out []netip.Addr
	for _, r := range routes {
		if r.To.Bits() > 0 || r.Type != unix.RTN_UNICAST {
			continue
		}
		for _, h := range r.Hops {
			sameFamily := h.Router.IsValid() && h.Router.Is4() == r.To.Addr().Is4()
			if h.Link == x.Index && sameFamily && !slices.Contains(out, h.Router) {
				out = append(out, h.Router)
			}
		}
	}
	return out, nil
}
