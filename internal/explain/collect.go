package explain

import (
	"context"
	"fmt"
	"net/netip"

	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/kernel/look"
	"github.com/weftnet/weft/internal/overview"
)

// QuestionError is an error in the question itself, such as an unknown container name.
type QuestionError struct{ error }

// Sources holds what the engine and the plugins report.
type Sources struct {
	Engine *engine.Engine
	Hosts  []overview.Host // the status of each plugin on this host
	Plugin string          // the error if no plugin answers
	// Say prints a progress line while weft waits. It may be nil.
	Say func(line string)
}

// collector gathers the Facts for one question, and holds the open namespaces.
type collector struct {
	Facts
	say            func(string)
	here, from, to *look.Place // to is nil for an address
}

// Collect reads the facts, and sends a probe from the sender's network namespace. The calling thread
// must be in the host's.
func Collect(ctx context.Context, src Sources, q Question) (Facts, error) {
	c := newCollector(src, q)
	defer c.close()
	run, err := c.openSides(ctx, src.Engine, q)
	if err != nil || !run {
		return c.Facts, err
	}
	if err := c.chooseAddresses(ctx, q.IPv6); err != nil || !c.From.Addr.IsValid() || !c.To.Addr.IsValid() {
		return c.Facts, err
	}
	send := c.probe
	if c.from == nil {
		send = c.watch
	}
	if err := send(ctx); err != nil {
		return c.Facts, err
	}
	return c.Facts, c.readNamespaces(ctx) // after the probe, which fills the neighbor tables
}

func newCollector(src Sources, q Question) *collector {
	c := &collector{say: src.Say, Facts: Facts{Port: q.Port, UDP: q.UDP, behindPort: q.behindPort, Plugin: src.Plugin, Seen: map[Where][]look.Seen{}}}
	for _, h := range src.Hosts {
		c.Networks = append(c.Networks, h.Networks...)
		c.Endpoints = append(c.Endpoints, h.Endpoints...)
		c.Peers = append(c.Peers, h.Cluster.Peers...)
	}
	return c
}

func (c *collector) close() {
	for _, p := range []*look.Place{c.here, c.from, c.to} {
		if p != nil {
			p.Close()
		}
	}
}

// openSides resolves both sides and opens their namespaces. It returns false if a container is not running.
func (c *collector) openSides(ctx context.Context, e *engine.Engine, q Question) (bool, error) {
	var err error
	if c.here, err = look.Here(); err != nil {
		return false, err
	}
	var from, to *engine.Container
	if c.From, from, err = resolveSide(e, q.From); err != nil {
		return false, QuestionError{err}
	}
	if c.To, to, err = resolveReceiver(ctx, e, q.To, q.IPv6); err != nil {
		return false, QuestionError{err}
	}
	for _, s := range []Side{c.From, c.To} {
		if s.Kind == Container && s.State != "running" {
			return false, nil
		}
	}
	if c.from, err = c.open(ctx, e, &c.From, from); err != nil {
		return false, err
	}
	if c.to, err = c.open(ctx, e, &c.To, to); err != nil {
		return false, err
	}
	if c.from == nil && c.to == nil {
		return false, QuestionError{fmt.Errorf("%s and %s: belong to no container of this host; ask on a host that has one of them", q.From, q.To)}
	}
	return true, nil
}

// open opens the namespace of one side, or returns nil if it is not on this host.
func (c *collector) open(ctx context.Context, e *engine.Engine, s *Side, container *engine.Container) (*look.Place, error) {
	if container == nil {
		if s.Kind == Address {
			v, err := c.here.View(ctx, netip.Addr{}, s.Addr)
			if err != nil || !v.Route.Local {
				return nil, err
			}
			s.Kind = ThisHost
		}
		return look.Here()
	}
	pid, err := e.Process(ctx, container.ID)
	if err != nil {
		return nil, err
	}
	p, err := look.Of(pid)
	if err == nil && p.Same(c.here) {
		s.Kind = ThisHost // it uses the host's network
	}
	return p, err
}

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

// readNamespaces reads each namespace's links, routes and neighbors for the chosen addresses.
func (c *collector) readNamespaces(ctx context.Context) (err error) {
	if c.From.View, err = view(ctx, c.from, c.From.Addr, c.To.Addr); err != nil {
		return err
	}
	if c.Host, err = c.here.View(ctx, netip.Addr{}, c.To.Addr); err != nil {
		return err
	}
	if c.Back, err = c.here.Route(c.From.Addr); err != nil {
		return err
	}
	c.To.View, err = view(ctx, c.to, c.To.Addr, c.From.Addr)
	return err
}

// view reads a namespace. It returns an empty view for a side that is not on this host.
func view(ctx context.Context, p *look.Place, from, to netip.Addr) (look.View, error) {
	if p == nil {
		return look.View{}, nil
	}
	return p.View(ctx, from, to)
}

// receiverAddr chooses the receiver's address: on a network in common, or else its first.
func (c *collector) receiverAddr(v6 bool) netip.Addr {
	if c.To.Kind == ThisHost { // prefer the host's address on the sender's bridge
		w := &pathCheck{Facts: &c.Facts}
		for _, e := range c.From.Endpoints {
			c.From.Addr = endpointAddr(e, v6)
			if br, ok := w.ingressLink(c.From); ok {
				if a := firstAddr([]look.Link{br}, v6); a.IsValid() {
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
	if len(c.To.Endpoints) > 0 {
		return endpointAddr(c.To.Endpoints[0], v6)
	}
	return firstAddr(c.To.View.Links, v6) // it shares another container's network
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
	for _, e := range c.From.Endpoints {
		if a := own(e); a.IsValid() {
			return a
		}
	}
	return firstAddr(c.From.View.Links, v6)
}

// endpointAddr returns an endpoint's address of one family, or the other one if it has none.
func endpointAddr(e engine.Endpoint, v6 bool) netip.Addr {
	if v6 && e.IPv6.IsValid() || !e.IPv4.IsValid() {
		return e.IPv6
	}
	return e.IPv4
}

// firstAddr returns the first global unicast address of a family on a link that is up.
func firstAddr(links []look.Link, v6 bool) netip.Addr {
	for _, l := range links {
		for _, p := range l.Addrs {
			if a := p.Addr(); a.Is6() == v6 && l.Up && a.IsGlobalUnicast() {
				return a
			}
		}
	}
	return netip.Addr{}
}
