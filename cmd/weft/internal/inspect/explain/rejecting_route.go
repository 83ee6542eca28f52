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

// blameRejectingRoute names the route, if the cause only follows from it.
func (w *pathCheck) blameRejectingRoute() {
	if w.rejectingRoute.Type == "" || w.stop == nil {
		return
	}
	c := *w.stop
	hostLacksRoute := (c.code == NoRoute || c.code == NoWayBack) && (c.culprit == "host" || c.culprit == w.To.Addr.String())
	switch {
	case hostLacksRoute:
	case w.Back.Error != "" && (c.code == SourceCheck || c.code == Unexplained):
		c.code, c.culprit = NoWayBack, "host"
	default:
		return
	}
	c.why = fmt.Sprintf("this host has the route %q, as fail2ban or a VPN's kill switch may add it", w.rejectingRoute)
	c.do = "if that is not intended, lift it in the program that added it"
	if w.rejectingRoute.To.IsSingleIP() { // Deleting a wider route would open more, and might leave none.
		c.do += fmt.Sprintf("; or, to open that address for this host and all its containers: ip route del %s", w.rejectingRoute)
	}
	w.steps = w.steps[:len(w.steps)-1]
	w.block("host", c)
}
