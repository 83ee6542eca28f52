package nettrace

import (
	"context"
	"fmt"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/kernel/rtsock"
)

// rejectingTypes has the types of routes that discard packets, by their names in ip route.
var rejectingTypes = map[int]string{unix.RTN_UNREACHABLE: "unreachable", unix.RTN_PROHIBIT: "prohibit", unix.RTN_BLACKHOLE: "blackhole"}

// RejectingRoute is a route that discards packets. fail2ban can ban addresses with one.
type RejectingRoute struct {
	Type string
	To   netip.Prefix
}

// String returns the route as ip route takes it.
func (r RejectingRoute) String() string { return r.Type + " " + r.To.String() }

// RejectingRoute returns the main table's most specific route to an address, if that discards packets and is not
// weft's. Otherwise, it returns the zero value.
func (p *Namespace) RejectingRoute(ctx context.Context, to netip.Addr) (RejectingRoute, error) {
	var all []netlink.Route
	err := p.withNetlink(func(h *netlink.Handle) (err error) {
		all, err = rtsock.Dump(ctx, func() ([]netlink.Route, error) { return h.RouteList(nil, unix.AF_UNSPEC) })
		return err
	})
	if err != nil {
		return RejectingRoute{}, fmt.Errorf("list routes: %w", err)
	}
	var best netlink.Route
	var bestPrefix netip.Prefix
	for _, r := range all {
		prefix, err := netip.ParsePrefix(r.Dst.String())
		if err == nil && prefix.Contains(to) && prefix.Bits() > bestPrefix.Bits() {
			best, bestPrefix = r, prefix
		}
	}
	name, rejects := rejectingTypes[best.Type]
	if !rejects || best.Protocol == weftProtocol {
		return RejectingRoute{}, nil
	}
	return RejectingRoute{Type: name, To: bestPrefix}, nil
}
