package rtnl

import (
	"net/netip"
	"slices"
)

// isShim reports whether the link is a macvlan or ipvlan that no instance of weft has created.
func (l Link) isShim() bool {
	return !l.Ours() && !l.Another() && slices.Contains([]string{"macvlan", "macvtap", "ipvlan"}, l.Kind)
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
