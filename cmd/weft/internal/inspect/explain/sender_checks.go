package explain

import (
	"cmp"
	"fmt"
	"net/netip"

	"github.com/weftnet/weft/internal/remedy"
)

// checkSender checks that the sender has an interface, an address and a route.
func (w *pathCheck) checkSender() {
	if w.From.Kind == Address {
		return // the sender is on another host
	}
	w.checkInterface(w.From)
	if w.stop != nil {
		return
	}
	r := w.From.View.Route
	if r.Error == "" {
		l, _ := w.From.View.Link(r.Link)
		via := "directly"
		if r.Via.IsValid() {
			via = "through " + r.Via.String()
		}
		w.pass(w.From.Name, "sends to %s %s, by %s from %s", w.To.Addr, via, l.Name, w.From.Addr)
		return
	}
	w.block(w.From.Name, w.noRouteCause())
}

// noRouteCause returns why the sender has no route to the receiver.
func (w *pathCheck) noRouteCause() cause {
	if c, ok := w.closedByGateway(NoRoute); ok {
		return c
	}
	if by, list := w.egressAllowlist(); by != "" && !w.listed(list) { // Private addresses get a route only from the list.
		return w.egressRefused()
	}
	if e, ok := w.From.endpoint(); ok && w.isInternal(e) {
		return cause{InternalNetwork, e.NetworkName,
			fmt.Sprintf("network %s is internal, so %s has no route to %s", e.NetworkName, w.From.Name, w.To.Addr), w.letOutAdvice()}
	}
	if network := networkLettingNothingLeave(w.policies, w.From.Endpoints); network != "" {
		return w.nothingLeavesCause(network)
	}
	return cause{NoRoute, w.From.Name, fmt.Sprintf("%s has no route to %s", w.From.Name, w.To.Addr), routeRemedy(w.From)}
}

// checkInterface checks that a container's interface has its address and is up.
func (w *pathCheck) checkInterface(s Side) {
	e, ok := s.endpoint()
	if !ok || s.Kind != Container {
		return
	}
	l, ok := s.View.With(s.Addr)
	switch {
	case !ok:
		w.block(s.Name, cause{AddressMissing, s.Name, fmt.Sprintf("no interface in %s has its address %s on network %s", s.Name, s.Addr, e.NetworkName),
			s.restartAdvice()})
	case !l.Up:
		w.block(s.Name, cause{LinkDown, s.Name, fmt.Sprintf("interface %s in %s is down", l.Name, s.Name), s.restartAdvice()})
	default:
		w.pass(s.Name, "has %s on interface %s, which is up", s.Addr, l.Name)
	}
}

// restartAdvice says how to recreate a container's interfaces and routes.
func (s Side) restartAdvice() string {
	return remedy.RestartAll(remedy.Container{Name: s.Name, AutoRemove: s.autoRemove}).Text("")
}

// routeRemedy returns the remedy for a container or this host that lacks a route.
func routeRemedy(s Side) string {
	if s.Kind == ThisHost {
		return "check the host's routes and its default gateway: ip route, or ip -6 route"
	}
	return s.restartAdvice()
}

// checkNextHop checks that the next hop answers ARP or neighbor discovery.
func (w *pathCheck) checkNextHop() {
	r := w.From.View.Route
	hop := cmp.Or(r.Via, w.To.Addr)
	for _, n := range w.From.View.Neighbors {
		if n.Link != r.Link || n.Addr != hop || r.Local {
			continue
		}
		if !n.Failed {
			w.pass(w.From.Name, "knows the MAC address of %s: %s", hop, n.MAC)
			return
		}
		if w.To.Kind == Address || r.Via.IsValid() { // for a local container, a later check finds the reason
			w.block(w.From.Name, cause{NoNeighbor, hop.String(), fmt.Sprintf("nobody answers for %s on the network", hop), w.neighborRemedy(hop)})
		}
		return
	}
}

// neighborRemedy returns the remedy for a next hop that does not answer.
func (w *pathCheck) neighborRemedy(a netip.Addr) string {
	if a == w.To.Addr {
		return "check that the address is right: weft status endpoints"
	}
	return "check that the router is running; it is the network's gateway (weft status networks), or its --aux-address DefaultGatewayIPv4"
}
