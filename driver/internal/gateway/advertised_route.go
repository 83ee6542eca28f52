package gateway

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/record"
)

// CheckStaysClosed rejects IPv6 on a network without egress if the LAN has an IPv6 router. The container's kernel takes
// a default route from the router's advertisements, which weft cannot keep from it.
func (l LAN) CheckStaysClosed(n record.Network) error {
	at := slices.IndexFunc(l.Routers, netip.Addr.Is6)
	if at < 0 || l.Traits.Routed || !n.Has(record.IPv6) {
		return nil
	}
	const format = "--ipv6 (Compose: enable_ipv6): the router %s on %s can give containers a default route in spite of %s; " +
		"leave IPv6 out, or use a link without that router"
	switch {
	case n.Internal:
		return fmt.Errorf(format, l.Routers[at], l.Traits.LAN, "--internal")
	case n.Options.Egress == record.EgressNone:
		return fmt.Errorf(format, l.Routers[at], l.Traits.LAN, "egress=none")
	}
	return nil
}
