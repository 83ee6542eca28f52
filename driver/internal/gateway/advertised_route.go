package gateway

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// FindRouter asks a link for an IPv6 router.
type FindRouter func(link string) (router datapath.MAC, found bool, err error)

// CheckStaysClosed rejects IPv6 on a network without egress if the LAN has an IPv6 router. The container's kernel takes
// a default route from the router's advertisements, which weft cannot keep from it.
func (l LAN) CheckStaysClosed(n record.Network, find FindRouter) error {
	option := "egress=none"
	if n.Internal {
		option = "--internal"
	}
	isClosed := n.Internal || n.Options.Egress == record.EgressNone
	if !isClosed || l.Traits.LAN == "" || l.Traits.Routed || !n.Has(record.IPv6) {
		return nil
	}
	refusal := func(router fmt.Stringer) error {
		return fmt.Errorf("--ipv6 (Compose: enable_ipv6): the router %s on %s can give containers a default route in spite of %s; "+
			"leave IPv6 out, or use a link without that router", router, l.Traits.LAN, option)
	}
	if at := slices.IndexFunc(l.Routers, netip.Addr.Is6); at >= 0 {
		return refusal(l.Routers[at])
	}
	router, found, err := find(l.Traits.LAN)
	if err != nil {
		return fmt.Errorf("look for an IPv6 router on %s: %w", l.Traits.LAN, err)
	}
	if found {
		return refusal(router)
	}
	return nil
}
