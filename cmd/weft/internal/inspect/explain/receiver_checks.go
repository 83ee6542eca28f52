package explain

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/internal/datapath"
)

// checkListener checks that a program listens on the port.
func (w *pathCheck) checkListener() {
	if w.Port == 0 || w.To.Kind == Address {
		return
	}
	if w.To.Kind == ThisHost && w.Outcome == nettrace.Refused && w.passed(AtHost, false, "forwarding") {
		w.block("host", cause{NotListening, w.target(), fmt.Sprintf("port %d of this host leads to a container, which refuses the connection", w.Port),
			"check which container publishes it, and that its program is listening: docker ps"})
		return
	}
	loopback := ""
	for _, l := range w.To.View.Listeners {
		switch a := l.At.Addr(); {
		case l.Proto != w.proto() || l.At.Port() != w.listenPort():
		case receivesAt(a, w.To.Addr):
			w.pass(w.To.Name, "a program listens at %s", l.At)
			return
		case a.IsLoopback():
			loopback = l.At.String()
		}
	}
	switch {
	case w.Outcome == nettrace.Answered: // the port is translated to another listener
	case loopback != "":
		w.block(w.To.Name, cause{LoopbackOnly, w.target(),
			fmt.Sprintf("the program at port %d %s listens at %s only, which nobody else reaches", w.Port, w.To.location(), loopback),
			w.listenAddressAdvice()})
	case w.Outcome == nettrace.Refused || w.behindPort || w.passed(AtTo, false, "received") || w.To.Kind == ThisHost && w.passed(AtHost, false, "received"):
		if _, own, ok := w.published(func(host, own uint16) bool { return host == w.Port && own != host }); ok {
			w.block(w.To.Name, cause{NotListening, w.target(),
				fmt.Sprintf("%d is the host's port for port %d %s, and nothing listens at %[1]d there", w.Port, own, w.To.location()),
				fmt.Sprintf("write %s:%d, or host:%d", w.To.Name, own, w.Port)})
			return
		}
		w.block(w.To.Name, cause{NotListening, w.target(), fmt.Sprintf("nothing listens at port %d %s", w.Port, w.To.location()), w.listenerRemedy()})
	}
}

// receivesAt reports whether a socket that is bound to one address receives the packets for another.
func receivesAt(bound, to netip.Addr) bool {
	return bound == to || bound.IsUnspecified() && (bound.Is6() || to.Is4())
}

// location returns "on this host" or "in NAME", for messages.
func (s Side) location() string {
	if s.Kind == ThisHost {
		return "on this host"
	}
	return "in " + s.Name
}

// listenPort returns the port of the socket that receives the probe. It differs from the probe's port for the DNS
// server at the gateway of a network with dns=true.
func (w *pathCheck) listenPort() uint16 {
	sender, _ := w.From.endpoint()
	n, _ := w.network(sender.Network)
	if w.Port != datapath.DNSPort || n.Options["dns"] == "" || n.Options["egress_allow"] != "" {
		return w.Port
	}
	for _, s := range n.Subnets {
		gateway, _, _ := strings.Cut(s.Gateway, "/")
		if gateway == w.To.Addr.String() {
			return datapath.DNSListenPort
		}
	}
	return w.Port
}

// listenAddressAdvice returns the remedy for a program that listens only on loopback.
func (w *pathCheck) listenAddressAdvice() string {
	if w.To.Kind == ThisHost {
		return fmt.Sprintf("let the program listen at %s too, which opens it to all who reach that address, perhaps the LAN; "+
			"0.0.0.0 would open it at all addresses of this host", w.To.Addr)
	}
	return "set the program's listen address to 0.0.0.0, which opens the port on all networks of " + w.To.Name
}

// listenerRemedy returns the remedy for a port without a listener.
func (w *pathCheck) listenerRemedy() string {
	if w.To.Kind == ThisHost {
		return fmt.Sprintf("start the program; or publish a container's port with -p %d:PORT%s, which opens it to the LAN too; "+
			"`weft status endpoints` lists published ports", w.Port, w.suffix())
	}
	advice := "check that the program is running, and on which port: docker logs " + w.To.Name
	if ports := w.listeningPorts(w.To); len(ports) == 1 && !w.UDP { // The socket of a UDP client looks like a server's.
		advice += fmt.Sprintf("; it listens only at port %d now", ports[0])
	}
	return advice
}

// checkReturnRoute checks that the receiver has a route back, through the interface on which the packet arrived.
func (w *pathCheck) checkReturnRoute() {
	if w.To.Kind == Address || w.senderMasqueraded() {
		return
	}
	r := w.To.View.Route
	if r.Error != "" && w.passed(AtHost, false, "forwarded") && networkLettingNothingLeave(w.policies, w.To.Endpoints) != "" {
		return // The host masquerades the sender.
	}
	if r.Error != "" {
		w.block(w.To.Name, cause{NoWayBack, w.To.Name, fmt.Sprintf("%s has no route back to %s", w.To.Name, w.From.Addr), routeRemedy(w.To)})
		return
	}
	out, _ := w.To.View.Link(r.Link)
	in, ok := w.To.View.With(w.To.Addr)
	if !ok || r.Local || w.To.Kind != Container || in.Index == out.Index {
		return
	}
	why := fmt.Sprintf("packets for %s arrive on %s, but its answers to %s leave by %s", w.To.Name, in.Name, w.From.Addr, out.Name)
	w.block(w.To.Name, cause{OtherWayBack, w.To.Name, why, w.returnRouteAdvice(in, out)})
}

// returnRouteAdvice returns the remedy for a receiver that gets packets on one link, and replies on another.
func (w *pathCheck) returnRouteAdvice(in, out nettrace.Link) string {
	for _, e := range w.To.Endpoints {
		addr := endpointAddr(e, w.To.Addr.Is6())
		if l, ok := w.To.View.With(addr); ok && l.Index == out.Index {
			return fmt.Sprintf("contact it at %s; or, to cut it off from network %s: docker network disconnect %[2]s %s", addr, e.NetworkName, w.To.Name)
		}
	}
	return fmt.Sprintf("give %s a route to %s through %s, which bypasses %s", w.To.Name, w.From.Addr, in.Name, out.Name)
}

// delivered reports whether a UDP probe arrived at a program, which need not reply.
func (w *pathCheck) delivered() bool {
	received := w.passed(AtTo, false, "received") || w.passed(AtHost, false, "received") || w.passed(AtFrom, false, "received")
	return w.UDP && w.Outcome == nettrace.Silent && received
}

// checkAnswered is the last check: if the probe got no reply for an unknown reason, it reports where the packet was
// last seen.
func (w *pathCheck) checkAnswered() {
	if w.Outcome == nettrace.Answered || w.delivered() {
		return
	}
	last := "the trace did not see the packet"
	switch {
	case w.Outcome == nettrace.Refused && w.To.Kind == Address:
		w.block(w.To.Name, cause{NotListening, w.target(),
			fmt.Sprintf("%s refuses the connection: nothing listens there, or a firewall rejects it", w.To.Addr), ""})
		return
	case w.Trace != "":
		last = "without a trace, it is not known where it stops"
	case w.passed(AtTo, true, "left"):
		last = w.To.Name + " has answered, and the answer does not arrive"
	case w.passed(AtTo, false, "received"):
		last = "it arrives in " + w.To.Name + ", which does not answer"
	case w.To.Kind == Address && w.passed(AtHost, false, "left"):
		l, _ := w.Host.Link(w.Host.Route.Link)
		if w.UDP {
			w.block("host", cause{Unexplained, w.target(), fmt.Sprintf("the datagram left this host by %s, and no ICMP error came back", l.Name),
				"run `weft explain` on that host, or test with a program that replies"})
			return
		}
		w.block("host", cause{NoAnswerElsewhere, w.To.Addr.String(), fmt.Sprintf("the packet left this host by %s, and no answer came back", l.Name),
			w.staticNeighborAdvice(l) + w.silentReceiverAdvice()})
		return
	case w.To.Kind == Address && w.passed(AtFrom, false, "left") && w.onParent(w.From):
		_, parent, _ := w.hostLink(w.From)
		to := "the LAN"
		if via := w.From.View.Route.Via; via.IsValid() {
			to = "the router " + via.String()
		}
		c := cause{NoAnswerElsewhere, w.To.Addr.String(), fmt.Sprintf("the packet left by %s for %s, and no answer came back", parent.Name, to),
			fmt.Sprintf("check that %s forwards it, and that %s is running", to, w.To.Addr)}
		if len(w.router.Duplicates) > 0 {
			why, do := DuplicateFirstHop(w.router, c.do)
			c.why, c.do = c.why+"; "+why, do
		}
		w.block("host", c)
		return
	case w.inOVS(w.From) || w.inOVS(w.To):
		w.block("host", cause{Unexplained, "", "the probe got no answer, and weft does not see into Open vSwitch",
			"compare the ports' tags in ovs-vsctl show, and check the controller's rules"})
		return
	case w.passed(AtHost, false, "arrived", "sent"):
		last = "it was last seen on this host"
	case w.passed(AtFrom, false, "left"):
		last = fmt.Sprintf("it left %s and was not seen on this host", w.From.Name)
	}
	w.block("host", cause{Unexplained, "", "the probe got no answer: " + last, "weft status; weft logs"})
}

// checkReceiver checks that the receiver has its interface and address.
func (w *pathCheck) checkReceiver() { w.checkInterface(w.To) }
