package explain

import (
	"fmt"
	"net/netip"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/input"
)

// checkHostAccess explains a failed probe between this host and a LAN network without host access.
func (w *pathCheck) checkHostAccess() {
	s, parent, apart := w.lacksHostAccess()
	if !apart || w.Outcome == nettrace.Answered { // a router or a shim may connect them
		return
	}
	e, _ := s.endpoint()
	why := fmt.Sprintf("Linux passes no traffic between %s and the containers' interfaces on it, and network %s has no host access", parent, e.NetworkName)
	do := w.hostAccessAdvice(e)
	if router := w.routerBetween(); router.IsValid() {
		if w.stoppedAtReceiver() || w.delivered() {
			return // the router has passed it, so a later check decides
		}
		why = fmt.Sprintf("the router %s decides about this path, because network %s has no host access", router, e.NetworkName)
		advice := fmt.Sprintf("allow it on the router %s", router)
		if port := w.publishedPort(); port != "" {
			advice += "; or use the published port, " + port
		}
		do = advice + "; or, to bypass the router's rules and " + do
	} else if safer := w.adviceWithoutHostAccess(e); safer != "" {
		do = safer + "; or, " + do
	}
	w.block("host", cause{NoHostAccess, e.NetworkName, why, do})
}

// adviceWithoutHostAccess says how the sender reaches only the receiver, whose endpoint on a LAN is e, or returns "".
func (w *pathCheck) adviceWithoutHostAccess(e engine.Endpoint) string {
	n, known := w.network(e.Network)
	canPublish := known && !n.Internal && n.Tenant() == "" && w.blockingOption(e) == ""
	switch {
	case w.To.Kind != Container:
	case w.From.Kind == Container:
		return w.joinAdvice()
	case w.From.Kind == ThisHost && w.publishedPort() != "":
		return "use the published port, " + w.publishedPort()
	case w.From.Kind == ThisHost && w.Port != 0 && canPublish:
		return fmt.Sprintf("to reach only that port, at a free port of 127.0.0.1: weft publish %s 127.0.0.1::%d%s", w.To.Name, w.Port, w.suffix())
	}
	return ""
}

// publishedPort returns where this host publishes the receiver's port, written as a receiver of weft explain, or "".
func (f *Facts) publishedPort() string {
	for _, e := range f.Endpoints {
		for _, p := range e.Ports {
			at, err := netip.ParseAddrPort(p.Host)
			first := p.Container.Port()
			if err != nil || p.Waiting || p.Proto != f.proto() || p.Container.Addr() != f.To.Addr || f.Port < first || f.Port-first > p.More {
				continue
			}
			port := at.Port() + f.Port - first
			if at.Addr().IsUnspecified() {
				return fmt.Sprintf("host:%d%s", port, f.suffix())
			}
			return netip.AddrPortFrom(at.Addr(), port).String() + f.suffix()
		}
	}
	return ""
}

// hostAccessAdvice says how an endpoint's network gets host access, and what that opens. It begins with "to".
func (f *Facts) hostAccessAdvice(e engine.Endpoint) string {
	if n, _ := f.network(e.Network); n.Tenant() != "" {
		return fmt.Sprintf("to connect this host with tenant %s, which cannot have host access, use a router", n.Tenant())
	}
	lead := fmt.Sprintf("to let all containers of network %s reach this host, and be reached by it, its bridges and its VPN clients", e.NetworkName)
	flags := "-o host_access=true"
	if option := f.blockingOption(e); option != "" {
		lead += ", and by each other"
		flags += " -o " + option + "=bridge"
	}
	return lead + ": " + f.changeAdvice(e, flags)
}

// blockingOption returns the option of an endpoint's network that rules out host access and published ports, or "".
func (f *Facts) blockingOption(e engine.Endpoint) string {
	for _, option := range []string{"macvlan_mode", "ipvlan_flag"} {
		if value := input.Keyword(f.engineNetwork(e).Options[option]); value != "" && value != "bridge" {
			return option
		}
	}
	return ""
}

// routerBetween returns the first router on the path between this host and a LAN container, or the zero Addr.
func (w *pathCheck) routerBetween() netip.Addr {
	if w.To.Kind != ThisHost {
		return w.Host.Route.Via
	}
	if !w.Back.Via.IsValid() { // the reply would not pass the router
		return netip.Addr{}
	}
	return w.From.View.Route.Via
}

// stoppedAtReceiver reports whether a probe that needs a reply got to the receiver, which dropped or refused it.
func (w *pathCheck) stoppedAtReceiver() bool {
	at := AtTo
	if w.To.Kind == ThisHost {
		at = AtHost
	}
	return !w.UDP && w.passed(at, false, "arrived") && w.tracedOutcome() != nettrace.Answered
}

// lacksHostAccess returns the side on a LAN network and its parent. apart is set if the path goes through this host
// and that network has no host access.
func (w *pathCheck) lacksHostAccess() (s Side, parent string, apart bool) {
	in, out, ok := w.hostLink(w.From)
	s = w.From
	if ok && in.Kind != "veth" && w.To.Kind != ThisHost {
		return s, "", false // the LAN connects both sides
	}
	if !ok || in.Kind == "veth" {
		s = w.To
		in, out, ok = w.hostLink(s)
	}
	e, _ := s.endpoint()
	n, known := w.network(e.Network)
	if driver := w.engineNetwork(e).Driver; driver == record.ModeMacvlan || driver == record.ModeIPvlan {
		// Docker's own drivers have no host access. A route through another link may be the user's shim.
		return s, out.Name, ok && w.From.Kind == ThisHost && w.Host.Route.Link == out.Index
	}
	return s, out.Name, ok && known && in.Kind != "veth" && w.isRouted() && n.Options["host_access"] != "true"
}
