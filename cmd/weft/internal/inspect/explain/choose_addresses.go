package explain

import (
	"context"
	"net/netip"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/internal/engine"
)

// chooseAddresses chooses the source and destination address.
func (c *collector) chooseAddresses(ctx context.Context, v6 bool) error {
	any := netip.IPv4Unspecified()
	if v6 {
		any = netip.IPv6Unspecified()
	}
	var err error
	if c.Host, err = c.here.View(ctx, netip.Addr{}, any); err != nil {
		return err
	}
	if c.From.View, err = view(ctx, c.from, netip.Addr{}, any); err != nil {
		return err
	}
	if c.to != nil && !c.To.Addr.IsValid() {
		if c.To.View, err = c.to.View(ctx, netip.Addr{}, any); err != nil {
			return err
		}
		c.To.Addr = c.receiverAddr(v6)
	}
	if !c.To.Addr.IsValid() {
		return nil
	}
	if c.From.View, err = view(ctx, c.from, c.From.Addr, c.To.Addr); err != nil {
		return err
	}
	if !c.From.Addr.IsValid() {
		c.From.Addr = c.senderAddr()
	}
	return nil
}

// receiverAddr chooses the receiver's address on a network shared with the sender, or else the receiver's first
// address.
func (c *collector) receiverAddr(v6 bool) netip.Addr {
	if c.To.Kind == ThisHost && c.From.Kind == Address { // prefer the host's address on the way to the sender
		if r, err := c.here.Route(c.From.Addr); err == nil && r.Source.IsValid() {
			return r.Source
		}
	}
	if c.To.Kind == ThisHost { // prefer the host's address on the sender's bridge
		w := &pathCheck{Facts: &c.Facts}
		for _, e := range c.outerEndpointsFirst(c.From) {
			c.From.Addr = endpointAddr(e, v6)
			if br, ok := w.ingressLink(c.From); ok {
				if a := firstAddr([]nettrace.Link{br}, v6); a.IsValid() {
					c.From.Addr = netip.Addr{}
					return a
				}
			}
			c.From.Addr = netip.Addr{}
		}
		return firstAddr(c.Host.Links, v6)
	}
	for _, a := range c.To.Endpoints {
		for _, b := range c.From.Endpoints {
			if a.Network == b.Network && endpointAddr(a, v6).IsValid() {
				return endpointAddr(a, v6)
			}
		}
	}
	for _, l := range c.To.View.Links {
		for _, p := range l.Addrs {
			if p.Contains(c.From.Addr) {
				return p.Addr()
			}
		}
	}
	for _, e := range c.outerEndpointsFirst(c.To) {
		if n, _ := c.network(e.Network); n.Tenant() == "" { // no route leads into a tenant's network
			return endpointAddr(e, v6)
		}
	}
	if len(c.To.Endpoints) > 0 {
		return endpointAddr(c.To.Endpoints[0], v6)
	}
	return firstAddr(c.To.View.Links, v6) // the receiver shares another container's network namespace
}

// senderAddr chooses the address from which the sender reaches the receiver.
func (c *collector) senderAddr() netip.Addr {
	v6 := c.To.Addr.Is6()
	own := func(e engine.Endpoint) netip.Addr {
		if v6 {
			return e.IPv6
		}
		return e.IPv4
	}
	for _, a := range c.From.Endpoints {
		for _, b := range c.To.Endpoints {
			if a.Network == b.Network && (b.IPv4 == c.To.Addr || b.IPv6 == c.To.Addr) {
				return own(a)
			}
		}
	}
	if a := c.From.View.Route.Source; a.IsValid() && !a.IsUnspecified() {
		return a
	}
	for _, e := range c.outerEndpointsFirst(c.From) {
		if a := own(e); a.IsValid() {
			return a
		}
	}
	return firstAddr(c.From.View.Links, v6)
}

// endpointAddr returns an endpoint's address of the preferred IP family, or else its address of the other family.
func endpointAddr(e engine.Endpoint, v6 bool) netip.Addr {
	if v6 && e.IPv6.IsValid() || !e.IPv4.IsValid() {
		return e.IPv6
	}
	return e.IPv4
}

// firstAddr returns the first global unicast address of a family on a link that is up.
func firstAddr(links []nettrace.Link, v6 bool) netip.Addr {
	for _, l := range links {
		for _, p := range l.Addrs {
			if a := p.Addr(); a.Is6() == v6 && l.Up && a.IsGlobalUnicast() {
				return a
			}
		}
	}
	return netip.Addr{}
}
