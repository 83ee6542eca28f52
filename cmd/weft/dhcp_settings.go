package main

import (
	"github.com/weftnet/weft/driver/lease"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/dhcp"
)

// dhcpSettings converts the MTU and routes of a lease to the driver's type.
func dhcpSettings(l dhcp.Lease, ok bool) (lease.Settings, bool) {
	out := lease.Settings{MTU: l.MTU, More: l.MoreRoutes}
	for _, r := range l.Routes {
		to := record.Route{Destination: r.To}
		if !r.Via.IsUnspecified() {
			to.NextHop = r.Via
		}
		out.Routes = append(out.Routes, to)
	}
	return out, ok
}
