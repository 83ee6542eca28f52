package explain

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/cmd/weft/internal/steps"
)

// This file is about routes, addresses and neighbors that another program has given this host.

// readMainRoutes reads the entries of the host's routing table for both sides.
func (c *collector) readMainRoutes(ctx context.Context) (err error) {
	c.mainRoutes = map[netip.Addr]nettrace.MainRoute{}
	if c.Outcome == nettrace.Answered {
		return nil
	}
	for _, addr := range []netip.Addr{c.From.Addr, c.To.Addr} {
		if c.mainRoutes[addr], err = c.here.MainRoute(ctx, addr); err != nil {
			return err
		}
	}
	return nil
}

// blameRejectingRoute names a route that discards the packet or its reply, if the cause only follows from it.
func (w *pathCheck) blameRejectingRoute() {
	route := w.mainRoutes[w.To.Addr]
	if w.Host.Route.Error == "" {
		route = w.mainRoutes[w.From.Addr]
	}
	if route.Rejects == "" || w.stop == nil {
		return
	}
	c := *w.stop
	hostLacksRoute := (c.code == NoRoute || c.code == NoWayBack) && (c.culprit == "host" || c.culprit == w.To.Addr.String())
	switch {
	case hostLacksRoute, c.code == HostRoute:
	case w.Back.Error != "" && (c.code == SourceCheck || c.code == Unexplained):
		c.code, c.culprit = NoWayBack, "host"
	default:
		return
	}
	c.why, c.do = RejectingRoute(route)
	w.replaceCause(c)
}

// RejectingRoute describes a route that discards packets, and returns the remedy.
func RejectingRoute(route nettrace.MainRoute) (why, do string) {
	why = fmt.Sprintf(`this host has the route "%s %s", as fail2ban or a VPN's kill switch may add it`, route.Rejects, route.To)
	do = "if that is not intended, lift it in the program that added it"
	if route.To.IsSingleIP() { // Deleting a wider route would open more, and might leave none.
		do += fmt.Sprintf("; or, to open that address for this host and all its containers: ip route del %s %s", route.Rejects, route.To)
	}
	return why, do
}

// blameHostAddress names an interface of this host that has the address of a container.
func (w *pathCheck) blameHostAddress() {
	symptoms := []health.Code{HostRoute, NoNeighbor, NotArriving, NotListening, NoAnswerElsewhere, Unexplained}
	if w.stop == nil || !slices.Contains(symptoms, w.stop.code) {
		return
	}
	for _, side := range []Side{w.To, w.From} {
		e, _ := side.endpoint()
		n, _ := w.network(e.Network)
		link, taken := w.Host.With(side.Addr)
		if !taken || side.Kind != Container || n.Tenant() != "" { // A tenant may use the host's addresses.
			continue
		}
		at := slices.IndexFunc(link.Addrs, func(p netip.Prefix) bool { return p.Addr() == side.Addr })
		w.replaceCause(cause{HostRoute, side.Name,
			fmt.Sprintf("this host has %s, the address of %s, on %s too", side.Addr, side.Name, link.Name),
			fmt.Sprintf("give %s another address; or, to take it from this host, which ends the host's connections that use it: %s",
				side.Name, steps.Line("ip", "address", "del", link.Addrs[at].String(), "dev", link.Name))})
		return
	}
}

// mainRouteRemedy returns what to do if the main table's route to a container does not lead to its bridge.
func (f *Facts) mainRouteRemedy(container netip.Addr, bridge nettrace.Link) string {
	at := slices.IndexFunc(bridge.Addrs, func(p netip.Prefix) bool { return p.Contains(container) })
	if at < 0 {
		return fmt.Sprintf("look for a VPN or LAN with that subnet, and for the address of %s: ip route get %s", bridge.Name, container)
	}
	subnet, route := bridge.Addrs[at].Masked(), f.mainRoutes[container]
	if route.To.Bits() < subnet.Bits() {
		return "the bridge has lost the route to its subnet; to add it again: " + steps.Line("ip", "route", "add", subnet.String(), "dev", bridge.Name)
	}
	return fmt.Sprintf("the route to %s overlaps the network, so give one of them another subnet; "+
		"until then, to take only this address from that route: %s",
		route.To, steps.Line("ip", "route", "replace", container.String(), "dev", bridge.Name))
}

// staticNeighborAdvice returns a clause about a static entry for the host's next hop on a link, or "". Those of weft's
// own links are the plugin's.
func (f *Facts) staticNeighborAdvice(link nettrace.Link) string {
	hop := cmp.Or(f.Host.Route.Via, f.To.Addr)
	for _, n := range f.Host.Neighbors {
		if n.Permanent && n.Link == link.Index && n.Addr == hop && !strings.HasPrefix(link.Name, "wf") {
			return fmt.Sprintf("this host sends it to the fixed MAC address %s; if that is wrong, delete the entry: %s; otherwise, ",
				n.MAC, steps.Line("ip", "neigh", "del", hop.String(), "dev", link.Name))
		}
	}
	return ""
}
