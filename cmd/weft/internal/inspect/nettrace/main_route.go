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

// MainRoute is an entry of the main routing table.
type MainRoute struct {
	To netip.Prefix
	// Rejects is the type of a route that discards packets, unless it is weft's. fail2ban can ban addresses with one.
	Rejects string
}

// MainRoute returns the main table's most specific route to an address, or the zero value.
func (p *Namespace) MainRoute(ctx context.Context, to netip.Addr) (best MainRoute, err error) {
	var all []netlink.Route
	err = p.withNetlink(func(h *netlink.Handle) (err error) {
		all, err = rtsock.Dump(ctx, func() ([]netlink.Route, error) { return h.RouteList(nil, unix.AF_UNSPEC) })
		return err
	})
	if err != nil {
		return best, fmt.Errorf("list routes: %w", err)
	}
	for _, r := range all {
		prefix, err := netip.ParsePrefix(r.Dst.String())
		if err != nil || !prefix.Contains(to) || prefix.Bits() <= best.To.Bits() {
			continue
		}
		best = MainRoute{To: prefix}
		if r.Protocol != weftProtocol {
			best.Rejects = rejectingTypes[r.Type]
		}
	}
	return best, nil
}
