package explain

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/remedy"
)

// checkHostLinks checks the host side of both containers' interfaces.
func (w *pathCheck) checkHostLinks() {
	for _, s := range []Side{w.From, w.To} {
		w.checkHostLink(s)
		if w.stop != nil {
			return
		}
	}
}

// hostLink returns the host's end of a container's interface: the other end of its veth pair, or its
// parent.
func (w *pathCheck) hostLink(s Side) (inside, outside nettrace.Link, ok bool) {
	e, ok := s.endpoint()
	if !ok || s.Kind != Container {
		return inside, outside, false
	}
	if inside, ok = s.View.With(s.Addr); !ok {
		return inside, outside, false
	}
	// The peer index inside the container is not trustworthy: the container can create interfaces. So prefer
	// weft's record; without one, both ends must name each other.
	for _, known := range w.Endpoints {
		for _, l := range w.Host.Links {
			if known.ID == e.ID && l.Name == known.Link {
				return inside, l, true
			}
		}
	}
	outside, ok = w.Host.Link(inside.Peer)
	return inside, outside, ok && (inside.Kind != "veth" || outside.Peer == inside.Index)
}

// onParent reports whether a container's interface is a macvlan or ipvlan one.
func (w *pathCheck) onParent(s Side) bool {
	in, _, ok := w.hostLink(s)
	return ok && in.Kind != "veth"
}

// inOVS reports whether a container's link is a port of Open vSwitch.
func (w *pathCheck) inOVS(s Side) bool {
	e, _ := s.endpoint()
	n, known := w.network(e.Network)
	return known && strings.HasPrefix(n.Link, datapath.OVS)
}

// checkHostLink checks that a container's parent, or its veth and bridge, are up and connected.
func (w *pathCheck) checkHostLink(s Side) {
	in, out, ok := w.hostLink(s)
	e, _ := s.endpoint()
	switch {
	case !ok:
		return // checkInterface reports a missing interface
	case in.Kind != "veth":
		if !out.Up || !out.Carrier {
			w.block("host", cause{health.NetworkCut, out.Name, fmt.Sprintf("parent %s of network %s is down", out.Name, e.NetworkName),
				fmt.Sprintf("ip link set %s up; check its cable and switch port", out.Name)})
			return
		}
		w.pass("host", "parent %s of %s in %s is up", out.Name, in.Name, s.Name)
		return
	case !out.Up:
		w.block("host", cause{LinkDown, out.Name, fmt.Sprintf("%s, the host's end of %s in %s, is down", out.Name, in.Name, s.Name),
			w.repairRemedy("ip link set " + out.Name + " up")})
		return
	}
	bridge, ok := w.Host.Link(out.Master)
	n, known := w.network(e.Network)
	switch {
	case w.inOVS(s): // the link's master is either ovs-system, which is always down, or absent
		w.pass("host", "%s leads to %s in %s; weft does not see what Open vSwitch does with its frames: ovs-vsctl show", out.Name, in.Name, s.Name)
	case !ok && known:
		w.block("host", cause{PortMissing, out.Name,
			fmt.Sprintf("%s, the host's end of %s in %s, is not a port of bridge %s", out.Name, in.Name, s.Name, n.Link),
			w.repairRemedy(fmt.Sprintf("ip link set %s master %s", out.Name, n.Link))})
	case ok && !bridge.Up:
		w.block("host", cause{LinkDown, bridge.Name, fmt.Sprintf("%s, the bridge of network %s, is down", bridge.Name, e.NetworkName),
			w.repairRemedy("ip link set " + bridge.Name + " up")})
	case ok:
		w.pass("host", "%s leads to %s in %s; it is a port of bridge %s", out.Name, in.Name, s.Name, bridge.Name)
	}
}

// repairRemedy returns what to do about an object that weft repairs.
func (w *pathCheck) repairRemedy(command string) string {
	if w.Plugin != "" {
		return command + "; weft repairs this when it runs"
	}
	return command + "; weft does it too, within 30 seconds, or `weft status` says why not"
}

// checkIsolation checks for isolation that involves no firewall rule: isolated bridge ports, and a host that cannot
// reach the macvlan or ipvlan interfaces on its own parent.
func (w *pathCheck) checkIsolation() {
	_, a, ok := w.hostLink(w.From)
	_, b, ok2 := w.hostLink(w.To)
	if ok && ok2 && a.Master != 0 && a.Master == b.Master && a.Isolated && b.Isolated {
		w.block("host", w.containersApartCause())
		return
	}
	w.checkHostAccess()
}

// checkRemoteHost checks that the receiver's host is reachable.
func (w *pathCheck) checkRemoteHost() {
	at, peer, ok := w.remote()
	switch {
	case !ok:
	case !peer.Unreachable.IsZero():
		k := health.HostUnreachable.Of(peer.Name, "")
		why := fmt.Sprintf("host %s, which has %s, is unreachable since %s", peer.Name, w.To.Addr, peer.Unreachable.UTC().Format(time.RFC3339))
		w.block("host", cause{k.Code, peer.Name, why, k.Do})
	default:
		w.pass("host", "%s is on host %s, through the tunnel to %s", w.To.Addr, peer.Name, at)
	}
}

// remote returns the remote tunnel address and its peer, if the receiver is a container on another host.
func (f *Facts) remote() (at netip.Addr, peer cluster.Peer, ok bool) {
	if f.To.Kind != Address {
		return at, peer, false
	}
	for _, n := range f.Host.Neighbors {
		if n.Addr != f.To.Addr || f.ofOtherTenant(n.Link) {
			continue
		}
		for _, t := range f.Host.Neighbors {
			if !t.Tunnel.IsValid() || t.MAC != n.MAC || f.ofOtherTenant(t.Link) {
				continue
			}
			for _, p := range f.Peers {
				if p.VTEP == t.Tunnel || p.WireGuard != nil && p.WireGuard.Key.Addr() == t.Tunnel || p.IPsec != nil && p.IPsec.Key.Addr() == t.Tunnel {
					return t.Tunnel, p, true
				}
			}
			return t.Tunnel, cluster.Peer{Name: t.Tunnel.String()}, true
		}
	}
	return at, peer, false
}

// passed reports whether the trace saw a packet of the flow in one of the hooks of a namespace. Bridged frames pass
// the inet hooks only with br_netfilter.
func (f *Facts) passed(at Where, back bool, hooks ...string) bool {
	return slices.ContainsFunc(f.Seen[at], func(s nettrace.Seen) bool {
		return slices.Contains(hooks, s.Hook) && s.Back == back && s.Family == "inet"
	})
}

// checkForwarding checks that the host forwarded or delivered the packet or, if back is set, the reply.
func (w *pathCheck) checkForwarding(back bool) {
	if w.Outcome == nettrace.Answered || w.Trace != "" {
		return
	}
	sender, what := w.From, "the packet to "+w.To.Addr.String()
	if back {
		sender, what = w.To, "the reply from "+w.To.Name
	}
	switch {
	case w.passed(AtHost, back, "forwarding") && !w.passed(AtHost, back, "forwarded"),
		w.passed(AtHost, back, "receiving") && !w.passed(AtHost, back, "received"):
		w.block("host", cause{Filtered, "iptables-legacy", what + " is dropped by a rule of iptables-legacy, not by weft", w.legacyRemedy(back)})
		return
	case !w.passed(AtHost, back, "arrived") || w.passed(AtHost, back, "forwarding", "receiving"):
		return
	}
	l, ok := w.Host.Link(w.arrivedOn(back))
	switch {
	case !w.Host.Forwards && !w.Host.Route.Local:
		w.block("host", cause{health.ForwardingOff, "host", "this host does not forward packets", health.ForwardingOff.Of("", "").Do})
	case w.Host.Route.Error != "" && !back:
		w.block("host", cause{NoRoute, "host", fmt.Sprintf("this host has no route to %s", w.To.Addr), "ip route get " + w.To.Addr.String()})
	case ok && l.NoForwarding && w.To.Addr.Is4():
		w.block("host", cause{health.ForwardingOff, l.Name, fmt.Sprintf("%s arrives on %s, where forwarding is off", what, l.Name),
			fmt.Sprintf("to let this host route whatever arrives on %s and passes its firewall: %s", l.Name, remedy.ForwardFrom(l.Name))})
	case ok && l.Strict:
		w.block("host", cause{SourceCheck, l.Name,
			fmt.Sprintf("%s arrives on %s, but this host's route to %s leads elsewhere, and rp_filter is strict", what, l.Name, sender.Addr),
			fmt.Sprintf("ip route get %s; then fix the route; or, to let %s accept every source address that this host has a route to: "+
				"%s", sender.Addr, l.Name, remedy.LoosenFilter(l.Name))})
	}
}

// arrivedOn returns the index of the link on which the flow reached the host.
func (w *pathCheck) arrivedOn(back bool) int {
	for _, s := range w.Seen[AtHost] {
		if s.Hook == "arrived" && s.Back == back && s.Family == "inet" {
			return s.In
		}
	}
	return 0
}

// checkHostRoutes checks that the host's routes lead to the containers, not to a VPN or LAN with the same subnet.
func (w *pathCheck) checkHostRoutes() {
	if !w.isRouted() {
		return
	}
	for _, x := range []struct {
		side Side
		r    nettrace.Route
	}{{w.From, w.Back}, {w.To, w.Host.Route}} {
		in, _, ok := w.hostLink(x.side)
		l, ok2 := w.ingressLink(x.side)
		if !ok || !ok2 || in.Kind != "veth" || x.r.Link == l.Index || w.inOVS(x.side) {
			continue
		}
		leads := "it has none"
		if o, ok := w.Host.Link(x.r.Link); ok {
			leads = "it leads to " + o.Name
		}
		w.block("host", cause{HostRoute, x.side.Name,
			fmt.Sprintf("this host's route to %s (%s) does not lead to %s: %s", x.side.Name, x.side.Addr, l.Name, leads),
			w.hostRouteRemedy(x.side.Addr, l, x.r)})
		return
	}
}

// isRouted reports whether this host routes the packet, as opposed to only bridging it or passing it to a parent.
func (w *pathCheck) isRouted() bool {
	switch w.From.Kind {
	case Container:
		return w.From.View.Route.Via.IsValid() || w.To.Kind == ThisHost
	case Address: // the sender is on another host; with br_netfilter, even a bridged packet arrives on the bridge
		to, _ := w.ingressLink(w.To)
		on := w.arrivedOn(false)
		return on != 0 && on != to.Index
	case ThisHost:
	}
	return true
}

// ingressLink returns the host's link on which a container's packets arrive: the bridge, or its port.
func (w *pathCheck) ingressLink(s Side) (nettrace.Link, bool) {
	_, port, ok := w.hostLink(s)
	if !ok {
		return w.Host.Link(w.Host.Route.Link)
	}
	if br, ok := w.Host.Link(port.Master); ok {
		return br, true
	}
	return port, true
}
