package explain

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/steps"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/remedy"
)

// This file is about a port of this host that is not published, although a similar one is: with the other protocol, at
// another address, or with the two numbers of -p the other way round.

// similarPort is one published port and its container.
type similarPort struct {
	proto     string
	host      netip.AddrPort
	own       netip.AddrPort // the container's address and port
	container Side
}

// readSimilarPort finds the published port that the user may have meant, and the listeners of its container.
func (c *collector) readSimilarPort(ctx context.Context, e *engine.Engine) {
	if _, published := c.publishedTarget(); published || c.To.Kind != ThisHost || c.Port == 0 {
		return
	}
	port, found := c.findSimilarPort()
	if !found {
		return
	}
	side, container, err := resolveSide(e, port.own.Addr().String())
	if err != nil || container == nil || remedy.IsTask(side.Name) { // weft publish would end with the task.
		return
	}
	namespace, err := c.open(ctx, e, &side, container)
	if err != nil {
		return // The verdict is right without it, and only less helpful.
	}
	defer namespace.Close()
	side.View, _ = namespace.View(ctx, netip.Addr{}, c.From.Addr)
	side.Addr = port.own.Addr()
	port.container = side
	c.similar = &port
}

// findSimilarPort returns a published port with the probe's number on the host, preferably with its protocol. Otherwise,
// it returns the only one with that number in the container.
func (f *Facts) findSimilarPort() (similarPort, bool) {
	var otherProtocol, inContainer []similarPort
	for _, e := range f.Endpoints {
		for _, p := range e.Ports {
			at, err := netip.ParseAddrPort(p.Host)
			if err != nil || p.Waiting || p.Container.Addr().Is6() != f.To.Addr.Is6() {
				continue
			}
			port := similarPort{proto: p.Proto, host: at, own: p.Container}
			offset := f.Port - at.Port()
			switch {
			case f.Port >= at.Port() && offset <= p.More:
				port.host = netip.AddrPortFrom(at.Addr(), f.Port)
				port.own = netip.AddrPortFrom(p.Container.Addr(), p.Container.Port()+offset)
				if p.Proto == f.proto() {
					return port, true
				}
				otherProtocol = append(otherProtocol, port)
			case p.Proto == f.proto() && p.Container.Port() == f.Port && port.isAt(f.To.Addr):
				inContainer = append(inContainer, port)
			}
		}
	}
	// A port is listed once for each IP version of the host.
	inContainer = slices.CompactFunc(inContainer, func(a, b similarPort) bool { return a.own == b.own && a.host.Port() == b.host.Port() })
	switch {
	case len(otherProtocol) > 0:
		return otherProtocol[0], true
	case len(inContainer) == 1:
		return inContainer[0], true
	}
	return similarPort{}, false
}

// isAt reports whether the port is published at an address of this host.
func (p similarPort) isAt(addr netip.Addr) bool {
	return p.host.Addr().IsUnspecified() || p.host.Addr() == addr
}

// blameSimilarPort replaces a cause that would send the user looking for a program of the host.
func (w *pathCheck) blameSimilarPort() {
	if w.similar == nil || w.stop == nil || w.passed(AtHost, false, "forwarding") { // Docker's own driver has the port.
		return
	}
	c, p := *w.stop, *w.similar
	listens := w.listeningPorts(p.container)
	switch {
	case c.code != NotListening && c.code != LoopbackOnly:
		return
	case p.host.Port() == w.Port && p.proto == w.proto():
		c.why = fmt.Sprintf("%s publishes port %d%s only at %s", p.container.Name, w.Port, w.suffix(), p.host.Addr())
		c.do = w.otherAddressAdvice(p)
	case c.code == LoopbackOnly: // A program of the host has the port.
		return
	case p.proto != w.proto() && slices.Contains(listens, p.own.Port()):
		c.why = fmt.Sprintf("%s publishes port %d only for %s", p.container.Name, w.Port, strings.ToUpper(p.proto))
		c.do = w.otherProtocolAdvice(p)
	case p.proto != w.proto():
		return
	case slices.Contains(listens, p.host.Port()) && !slices.Contains(listens, w.Port):
		c.why = fmt.Sprintf("%s has -p %d:%d, and listens at port %[2]d; the host's port must come first", p.container.Name, p.host.Port(), w.Port)
		c.do = w.publishPortAdvice(p.container, netip.AddrPortFrom(p.host.Addr(), w.Port), p.host.Port())
	default:
		c.do = fmt.Sprintf("if you mean port %d of %s, use port %d; otherwise, %s", w.Port, p.container.Name, p.host.Port(), c.do)
	}
	w.replaceCause(c)
	w.advisedEndpoint = p.own.Addr()
}

// otherProtocolAdvice says how a port gets the probe's protocol too.
func (f *Facts) otherProtocolAdvice(p similarPort) string {
	if !p.isAt(f.To.Addr) {
		p.host = netip.AddrPortFrom(f.To.Addr, f.Port)
	}
	return f.publishPortAdvice(p.container, p.host, p.own.Port())
}

// otherAddressAdvice says how the sender reaches a port that is published at another address, narrowest first.
func (f *Facts) otherAddressAdvice(p similarPort) string {
	publish := f.publishPortAdvice(p.container, netip.AddrPortFrom(f.To.Addr, f.Port), p.own.Port())
	direct := *f
	direct.To, direct.Port = p.container, p.own.Port()
	direct.To.Named = true
	switch {
	case f.From.Kind == ThisHost || !p.host.Addr().IsLoopback():
		return fmt.Sprintf("connect to %s; or, %s", p.host, publish)
	case f.From.Kind != Container:
		return publish
	case slices.ContainsFunc(direct.commonNetworks(), func(name string) bool { return name != "bridge" }):
		return fmt.Sprintf("connect to %s; or, %s", direct.target(), publish)
	}
	return fmt.Sprintf("%s; then connect to %s; or, %s", direct.joinAdvice(), direct.target(), publish)
}

// publishPortAdvice says how a container's port is published at an address of this host, and to whom that opens it.
func (f *Facts) publishPortAdvice(container Side, at netip.AddrPort, own uint16) string {
	mapping := fmt.Sprintf("%s:%d%s", at, own, f.suffix())
	opens := "to open it to all who reach " + at.Addr().String() + ", which may include the LAN"
	switch {
	case at.Addr().IsUnspecified():
		mapping = fmt.Sprintf("%d:%d%s", at.Port(), own, f.suffix())
		opens = "to open it, also to the LAN"
	case at.Addr().IsLoopback():
		opens = "to open it to this host"
	}
	return fmt.Sprintf("%s: %s; or write that port after -p (Compose: ports)", opens, steps.Line("weft", "publish", container.Name, mapping))
}

// listeningPorts returns the sorted ports at which a side's programs listen at its address, with the probe's protocol.
func (f *Facts) listeningPorts(s Side) (ports []uint16) {
	for _, l := range s.View.Listeners {
		if l.Proto == f.proto() && receivesAt(l.At.Addr(), s.Addr) {
			ports = append(ports, l.At.Port())
		}
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}
