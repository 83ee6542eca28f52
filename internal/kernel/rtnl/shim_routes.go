package rtnl

import (
	"cmp"
	"context"
	"net/netip"
	"slices"

	"go4.org/netipx"
	"golang.org/x/sys/unix"
)

// isShim reports whether the link is a macvlan or ipvlan that no instance of weft has created.
func (l Link) isShim() bool {
	return !l.Ours() && !l.Another() && slices.Contains([]string{"macvlan", "macvtap", "ipvlan"}, l.Kind)
}

// ShimRouted returns the addresses that the main table would reach directly through a shim, if weft's links had no
// routes. all has the host's links. Without a shim, it reads no routes.
func (l *Links) ShimRouted(ctx context.Context, all []Link) ([]netip.Prefix, error) {
	if !slices.ContainsFunc(all, Link.isShim) {
		return nil, nil
	}
	routes, err := l.Routes(ctx, unix.RT_TABLE_MAIN)
	if err != nil {
		return nil, err
	}
	byIndex := make(map[int]Link, len(all))
	for _, x := range all {
		byIndex[x.Index] = x
	}
	// Sort the routes as the kernel prefers them. Of equal ones, it takes the first.
	slices.SortStableFunc(routes, func(a, b RouteEntry) int {
		return cmp.Or(cmp.Compare(b.To.Bits(), a.To.Bits()), cmp.Compare(a.Metric, b.Metric))
	})
	var routed netipx.IPSetBuilder
	for _, r := range slices.Backward(routes) {
		var hop Hop
		if len(r.Hops) > 0 {
			hop = r.Hops[0]
		}
		switch link := byIndex[hop.Link]; {
		case link.Ours() || link.Another() || r.To.Addr().IsLinkLocalUnicast():
		case link.isShim() && !hop.Router.IsValid():
			routed.AddPrefix(r.To)
		default:
			routed.RemovePrefix(r.To)
		}
	}
	set, err := routed.IPSet()
	return set.Prefixes(), err
}

// routesThroughShim reports whether the host sends packets for an address through a shim.
func (l *Links) routesThroughShim(to netip.Addr) bool {
	routes, err := l.lib.RouteGet(to.AsSlice())
	if err != nil || len(routes) == 0 {
		return false
	}
	link, err := l.change.at(routes[0].LinkIndex)
	return err == nil && link.isShim()
}
