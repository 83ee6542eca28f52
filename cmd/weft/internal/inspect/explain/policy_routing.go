package explain

import (
	"fmt"
	"net/netip"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
)

// followRoutingRules replaces the host's own route to an outside address with the one that the container's packets take.
func (c *collector) followRoutingRules() {
	bridge, ok := c.Host.Link(c.Back.Link)
	if !ok || c.From.Kind != Container || c.To.Kind != Address {
		return
	}
	r, found := c.here.ForwardedRoute(bridge.Name, c.From.Addr, c.To.Addr)
	if found && r.Link != bridge.Index { // an egress gateway on that bridge has checks of its own
		c.Host.Route = r
	}
}

// hostRouteRemedy returns what to do if the host's route r to a container does not lead to its bridge.
func (f *Facts) hostRouteRemedy(container netip.Addr, bridge nettrace.Link, r nettrace.Route) string {
	if r.Table == 0 {
		return f.mainRouteRemedy(container, bridge)
	}
	ip := "ip"
	if container.Is6() {
		ip = "ip -6"
	}
	return fmt.Sprintf("%s rule add to %s lookup main; a routing rule, such as a VPN's, prefers table %d, "+
		"and only a running weft exempts its own networks", ip, container, r.Table)
}
