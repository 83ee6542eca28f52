package explain

import (
	"context"
	"fmt"
)

// readRejectingRoute finds the route with which this host discards the packet or its reply.
func (c *collector) readRejectingRoute(ctx context.Context) (err error) {
	switch {
	case c.Host.Route.Error != "":
		c.rejectingRoute, err = c.here.RejectingRoute(ctx, c.To.Addr)
	case c.Back.Error != "":
		c.rejectingRoute, err = c.here.RejectingRoute(ctx, c.From.Addr)
	}
	return err
}

// blameRejectingRoute names the route, if this host seems to have none because it has one that discards packets.
func (w *pathCheck) blameRejectingRoute() {
	if w.rejectingRoute == "" || w.stop == nil || w.stop.code != NoRoute && w.stop.code != NoWayBack {
		return
	}
	c := *w.stop
	if c.culprit != "host" && c.culprit != w.To.Addr.String() {
		return // A container lacks a route too.
	}
	c.why = fmt.Sprintf("this host has the route %q, as fail2ban or a VPN's kill switch may add it", w.rejectingRoute)
	c.do = "if that is not intended, lift it in the program that added it; or, to open the way for this host and all its containers: " +
		"ip route del " + w.rejectingRoute
	w.steps = w.steps[:len(w.steps)-1]
	w.block("host", c)
}
