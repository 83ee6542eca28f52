package ipam

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/ipam/options"
)

// choosePoolLocked returns a subnet that overlaps no known pool and none of the host's networks. That includes pools of
// the global space, because a manager's tasks use their subnets. A route that covers a whole range of pools, such as a
// VPN's, is the exception: if no other subnet is free, the subnet may lie inside it, and routed is true. The caller
// holds the changes lock.
func (i *IPAM) choosePoolLocked(ctx context.Context, r options.Request) (subnet netip.Prefix, routed bool, err error) {
	host, err := i.host(ctx)
	if err != nil {
		return subnet, false, fmt.Errorf("read the host's routes: %w", err)
	}
	ranges, err := i.ranges(ctx, r.V6)
	if err != nil {
		return subnet, false, err
	}
	var avoid, routes []netip.Prefix
	for _, p := range host {
		wide := func(r options.Range) bool { return p.Bits() <= r.Prefix.Bits() && p.Overlaps(r.Prefix) }
		switch {
		case p.Bits() == 0: // ignore the default route, which overlaps everything
		case p == p.Masked() && slices.ContainsFunc(ranges, wide): // only routes are masked; the host's addresses keep their host bits
			routes = append(routes, p)
		default:
			avoid = append(avoid, p.Masked())
		}
	}
	for _, p := range i.poolsWhere(every) {
		avoid = append(avoid, p.Prefix)
	}
	subnet, err = i.firstFreeSubnet(ranges, r.Bits, slices.Concat(avoid, routes))
	if err == nil || len(routes) == 0 {
		return subnet, false, err
	}
	if subnet, err = i.firstFreeSubnet(ranges, r.Bits, avoid); err == nil {
		// A route must overlap the subnet, or the first search would have returned it.
		route := routes[slices.IndexFunc(routes, subnet.Overlaps)]
		i.log.Warnf("subnet %s: chosen although the host has a route to %s, because no other is free; "+
			"if devices there use these addresses, set --subnet", subnet, route)
	}
	return subnet, true, err
}

// firstFreeSubnet searches the ranges of one IP family in this installation's order.
func (i *IPAM) firstFreeSubnet(ranges []options.Range, bits int, avoid []netip.Prefix) (netip.Prefix, error) {
	isIPv4 := func(r options.Range) bool { return r.Prefix.Addr().Is4() }
	defaults := isIPv4(ranges[0]) && !slices.ContainsFunc(i.given, isIPv4)
	if defaults && i.preferRareSubnets() {
		if subnet, ok := options.ChooseRare(bits, avoid); ok {
			return subnet, nil
		}
	}
	return options.Choose(ranges, bits, avoid)
}

// ranges returns the ranges for automatic pools of one IP family. The default for IPv6 is this
// host's ULA prefix, which is created once.
func (i *IPAM) ranges(ctx context.Context, v6 bool) (list []options.Range, err error) {
	for _, r := range i.given {
		if r.Prefix.Addr().Is6() == v6 {
			list = append(list, r)
		}
	}
	switch {
	case len(list) > 0:
		return list, nil
	case !v6:
		return options.DefaultPools4, nil
	}
	ula, err := i.store.ULA(ctx, i.ula)
	return []options.Range{{Prefix: ula, Size: options.ULASize}}, err
}
