package rulediff

import (
	"net/netip"
	"slices"
)

// outcome is what becomes of a sample connection.
type outcome struct {
	passage
	routed   [stages]*rule // the routing rule that applies to each packet because of its mark
	source   netip.Addr    // the client's address as the server sees it
	foreign  bool          // whether a container's connection gets a source that is not the host's
	doubtful *rule
}

// passage says where a connection ends. It is zero for one that reaches its server.
type passage struct {
	blocked  bool
	diverted *rule // This rule sends it to another server.
}

// trace is the way of a sample through a ruleset.
type trace struct {
	outcome
	visits []visit
}

// follow leads the first packets of a sample through a ruleset.
func (c *comparison) follow(s sample, w walk) trace {
	w.addressOn, w.outgoing = c.addressOn, s.outgoing
	p := packet{
		protocol: s.protocol, client: s.client, target: s.target,
		peer: s.peer(), clientLink: c.clientLink(s), assumed: s.assumed, local: c.local,
	}
	o := outcome{passage: c.connect(s, &w, &p)}
	if o.passage == (passage{}) {
		o.routed, o.doubtful = w.routed, w.doubtful
		o.source = s.client.Addr()
		if p.source.IsValid() {
			o.source = p.source.Addr()
		}
		fromContainer := s.outgoing || c.firewall.dockers.HasBridge(s.link)
		o.foreign = fromContainer && !o.source.IsUnspecified() && !slices.Contains(c.local, o.source)
	}
	c.steps += w.steps
	return trace{o, w.visits}
}

// clientLink returns the link on which the client of a sample waits for replies. A port on the address of another link,
// such as a VPN's, has no clients there.
func (c *comparison) clientLink(s sample) string {
	if l, found := linkWith(c.uplinks, s.target.Addr()); s.outgoing || s.bound && found && l.Name != s.link {
		return ""
	}
	return s.link
}

// connect follows the first request and, if the host forwards that, the packets after it.
func (c *comparison) connect(s sample, w *walk, p *packet) passage {
	if s.inside != "" {
		return w.connectInside(s, p)
	}
	blocked := passage{blocked: true}
	near, far := s.link, w.bridge
	if s.outgoing {
		near, far = far, near
	}
	p.begin(firstRequest, near)
	if !w.pass(p, prerouting) {
		return blocked
	}
	toNetwork := c.network.contains(p.dst.Addr())
	switch {
	case w.translated != nil && (s.outgoing || !toNetwork):
		return passage{diverted: w.translated}
	case !s.outgoing && !toNetwork:
		return c.connectByProxy(s, w, p)
	}
	if !w.forward(p, far) {
		return blocked
	}
	for next := firstReply; next <= laterReply; next++ {
		near, far = far, near
		p.begin(next, near)
		if !w.pass(p, prerouting) || p.untracked { // Without connection tracking, NAT fails.
			return blocked
		}
		if !w.forward(p, far) {
			return blocked
		}
	}
	return passage{}
}

// forward leads a packet on from the hook prerouting, and reports whether it leaves by a link.
func (w *walk) forward(p *packet, out string) bool {
	if !w.pass(p, routing) {
		return false
	}
	p.out = out
	return w.pass(p, forward, postrouting)
}

// connectByProxy continues with a request for the host, which no rule has translated. docker-proxy takes it, and
// opens a connection of its own to the container.
func (c *comparison) connectByProxy(s sample, w *walk, p *packet) passage {
	blocked := passage{blocked: true}
	if !s.server.IsValid() || c.network.NoProxy || !w.pass(p, localIn) {
		return blocked
	}
	p.begin(firstReply, "")
	p.out = s.link
	if !w.pass(p, localOut, routing, postrouting) {
		return blocked
	}
	own := packet{
		protocol: s.protocol, client: netip.AddrPortFrom(c.network.gateway(), clientPort), target: s.server,
		assumed: s.assumed, local: c.local,
	}
	own.begin(proxyRequest, "")
	own.out = w.bridge
	if !w.pass(&own, localOut, postrouting) {
		return blocked
	}
	own.begin(proxyReply, w.bridge)
	if !w.pass(&own, prerouting, localIn) {
		return blocked
	}
	p.source = own.client
	return passage{}
}

// aspect is a way in which two outcomes can differ.
type aspect int

// The first aspect that differs counts.
const (
	inPassage aspect = iota
	inRoute
	inMasquerading
	inSource
	inDoubt
	aspects
)

func (a aspect) differs(x, y outcome) bool {
	if x.passage != y.passage {
		return true
	}
	switch a {
	case inRoute:
		return x.routed != y.routed
	case inMasquerading:
		return x.foreign != y.foreign
	case inSource:
		return x.source != y.source
	case inDoubt:
		return x.doubtful != y.doubtful
	default:
		return false
	}
}

// opens reports whether an outcome that differs from an earlier one lets more traffic pass. Masquerading does: servers
// without a route to the container can then reply, and take it for the host. A route may lead into a VPN.
func (a aspect) opens(earlier, later outcome) bool {
	switch a {
	case inPassage:
		return !later.blocked && (earlier.blocked || earlier.diverted != nil && later.diverted == nil)
	case inRoute:
		return true
	case inMasquerading:
		return earlier.foreign
	default:
		return false
	}
}
