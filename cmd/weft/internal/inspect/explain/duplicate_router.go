package explain

import (
	"context"
	"fmt"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
)

// probeRouter looks for a second device at the router's address, if a LAN container got no reply through the router.
func (c *collector) probeRouter(ctx context.Context) (err error) {
	w := &pathCheck{Facts: &c.Facts}
	leftForRouter := c.To.Kind == Address && c.From.View.Route.Via.IsValid() && w.onParent(c.From) && w.passed(AtFrom, false, "left")
	if !leftForRouter || c.Outcome != nettrace.Silent || c.UDP || c.macFilter != nil {
		return nil
	}
	c.router, err = c.from.ProbeFirstHop(ctx, c.To.Addr)
	return err
}

// DuplicateFirstHop describes a first hop that several MAC addresses have, and returns the remedy. They may be the
// cards of one machine, so the remedy ends with the usual advice.
func DuplicateFirstHop(hop nettrace.FirstHop, usual string) (why, do string) {
	return fmt.Sprintf("more than one MAC address answers for %s: %s", hop.Addr, strings.Join(hop.Duplicates, " and ")),
		"give the wrong device another address; only if they are cards of one machine: " + usual
}
