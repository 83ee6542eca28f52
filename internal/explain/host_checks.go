package explain

import (
	"fmt"
	"net/netip"
	"time"

	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/health"
	"github.com/weftnet/weft/internal/kernel/look"
)

// attached: the host's ends of both containers' interfaces are in place.
func (w *way) attached() {
	for _, s := range []Side{w.From, w.To} {
		if w.hostEnd(s); w.stop != nil {
			return
		}
	}
}

// hostLink returns the host's end of a container's interface: the other end of its veth pair, or its
// parent.
func (w *way) hostLink(s Side) (inside, outside look.Link, ok bool) {
	if _, ok := s.endpoint(); !ok || s.Kind != Container {
		return inside, outside, false
	}
	if inside, ok = s.View.With(s.Addr); !ok {
		return inside, outside, false
	}
	// What the container says of the other end may be a lie: it can make interfaces of its own. So weft's
	// record comes first, and else both ends must know each other.
	e, _ := s.endpoint()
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
func (w *way) onParent(s Side) bool {
	in, _, ok := w.hostLink(s)
	return ok && in.Kind != "veth"
}

func (w *way) hostEnd(s Side) {
	in, out, ok := w.hostLink(s)
	e, _ := s.endpoint()
	switch {
	case !ok:
		return // its own interface says why
	case in.Kind != "veth":
		if !out.Up || !out.Carrier {
			w.stops("host", cause{health.NetworkCut, out.Name, fmt.Sprintf("parent %s of network %s is down", out.Name, e.NetworkName),
				fmt.Sprintf("ip link set %s up; look whether its cable or switch port works", out.Name)})
			return
		}
		w.found("host", "parent %s of %s in %s is up", out.Name, in.Name, s.Name)
		return
	case !out.Up:
		w.stops("host", cause{LinkDown, out.Name, fmt.Sprintf("%s, the host's end of %s in %s, is down", out.Name, in.Name, s.Name), w.repair("ip link set " + out.Name + " up")})
		return
	}
	bridge, ok := w.Host.Link(out.Master)
	n, known := w.network(e.Network)
	switch {
	case !ok && known:
		w.stops("host", cause{PortMissing, out.Name, fmt.Sprintf("%s, the host's end of %s in %s, is not a port of bridge %s", out.Name, in.Name, s.Name, n.Link),
			w.repair(fmt.Sprintf("ip link set %s master %s", out.Name, n.Link))})
	case ok && !bridge.Up:
		w.stops("host", cause{LinkDown, bridge.Name, fmt.Sprintf("%s, the bridge of network %s, is down", bridge.Name, e.NetworkName), w.repair("ip link set " + bridge.Name + " up")})
	case ok:
		w.found("host", "%s leads to %s in %s; it is a port of bridge %s", out.Name, in.Name, s.Name, bridge.Name)
	}
}

// repair returns what to do about an object that weft repairs.
func (w *way) repair(command string) string {
	if w.Plugin != "" {
		return command + "; weft repairs this when it runs"
	}
	return command + "; weft does it too, within 30 seconds, or `weft status` says why not"
}

// apart: nothing that the kernel does silently, without a rule, separates the two.
func (w *way) apart() {
	_, a, ok := w.hostLink(w.From)
	_, b, ok2 := w.hostLink(w.To)
	e, _ := w.To.endpoint()
	if ok && ok2 && a.Master != 0 && a.Master == b.Master && a.Isolated && b.Isolated {
		w.stops("host", cause{ContainersApart, e.NetworkName, fmt.Sprintf("network %s keeps its containers apart (enable_icc=false)", e.NetworkName),
			"publish the port, or create the network without that option"})
		return
	}
	s, parent, apart := w.fromHost()
	if e, _ := s.endpoint(); apart && !w.behindPort {
		w.stops("host", cause{NoHostAccess, e.NetworkName, fmt.Sprintf("Linux passes no traffic between %s and the containers' interfaces on it, and network %s has no host access", parent, e.NetworkName),
			"create the network with -o host_access=true"})
	}
}

// fromHost returns the side on a parent if only this host could connect it with the other one, and its
// network lacks host access.
func (w *way) fromHost() (s Side, parent string, apart bool) {
	in, out, ok := w.hostLink(w.From)
	s = w.From
	if ok && in.Kind != "veth" && w.To.Kind != ThisHost {
		return s, "", false // the LAN connects them
	}
	if !ok || in.Kind == "veth" {
		s = w.To
		in, out, ok = w.hostLink(s)
	}
	e, _ := s.endpoint()
	n, known := w.network(e.Network)
	return s, out.Name, ok && known && in.Kind != "veth" && w.routes() && n.Options["host_access"] != "true"
}

// tunnel: the host that has the receiver is reachable.
func (w *way) tunnel() {
	at, peer, ok := w.remote()
	switch {
	case !ok:
	case !peer.Unreachable.IsZero():
		k := health.HostUnreachable.Of(peer.Name, "")
		w.stops("host", cause{k.Code, peer.Name, fmt.Sprintf("host %s, which has %s, is unreachable since %s", peer.Name, w.To.Addr, peer.Unreachable.UTC().Format(time.RFC3339)), k.Do})
	default:
		w.found("host", "%s is on host %s, through the tunnel to %s", w.To.Addr, peer.Name, at)
	}
}

// remote returns the tunnel's other end and the host there, if the receiver is a container on another
// host.
func (f *Facts) remote() (at netip.Addr, peer cluster.Peer, ok bool) {
	if f.To.Kind != Address {
		return at, peer, false
	}
	for _, n := range f.Host.Neighbors {
		if n.Addr != f.To.Addr {
			continue
		}
		for _, t := range f.Host.Neighbors {
			if !t.Tunnel.IsValid() || t.MAC != n.MAC {
				continue
			}
			for _, p := range f.Peers {
				if p.VTEP == t.Tunnel || p.Cipher != nil && p.Cipher.Key.Addr() == t.Tunnel || p.IPsec != nil && p.IPsec.Key.Addr() == t.Tunnel {
					return t.Tunnel, p, true
				}
			}
			return t.Tunnel, cluster.Peer{Name: t.Tunnel.String()}, true
		}
	}
	return at, peer, false
}

// arrives: the receiver has its interface and address.
func (w *way) arrives() { w.inside(w.To) }

// passed reports whether a packet of the flow was in a hook of a namespace. Frames within a bridge are
// in those of family inet only with br_netfilter.
func (f *Facts) passed(at Where, back bool, hooks ...string) bool {
	for _, s := range f.Seen[at] {
		for _, h := range hooks {
			if s.Hook == h && s.Back == back && s.Family == "inet" {
				return true
			}
		}
	}
	return false
}

// routed: the host passes on what arrived there.
func (w *way) routed(back bool) {
	if w.Outcome == look.Answered || w.Trace != "" {
		return
	}
	sender, what := w.From, "the packet to "+w.To.Addr.String()
	if back {
		sender, what = w.To, "the answer of "+w.To.Name
	}
	switch {
	case w.passed(AtHost, back, "forwarding") && !w.passed(AtHost, back, "forwarded"),
		w.passed(AtHost, back, "receiving") && !w.passed(AtHost, back, "received"):
		w.stops("host", cause{Filtered, "iptables-legacy", what + " is dropped by a rule of iptables-legacy, not by weft", "iptables-legacy -vnL"})
		return
	case !w.passed(AtHost, back, "arrived") || w.passed(AtHost, back, "forwarding", "receiving"):
		return
	}
	l, ok := w.Host.Link(w.arrivedOn(back))
	switch {
	case !w.Host.Forwards && !w.Host.Route.Local:
		w.stops("host", cause{health.ForwardingOff, "host", "this host does not forward packets", health.ForwardingOff.Of("", "").Do})
	case w.Host.Route.Error != "" && !back:
		w.stops("host", cause{NoRoute, "host", fmt.Sprintf("this host has no route to %s", w.To.Addr), "ip route get " + w.To.Addr.String()})
	case ok && l.Strict:
		w.stops("host", cause{SourceCheck, l.Name, fmt.Sprintf("%s arrives on %s, but this host's route to %s leads elsewhere, and rp_filter is strict", what, l.Name, sender.Addr),
			fmt.Sprintf("ip route get %s; then mend the route, or: sysctl -w net.ipv4.conf.%s.rp_filter=2", sender.Addr, l.Name)})
	}
}

// arrivedOn returns the index of the link on which the flow reached the host.
func (w *way) arrivedOn(back bool) int {
	for _, s := range w.Seen[AtHost] {
		if s.Hook == "arrived" && s.Back == back && s.Family == "inet" {
			return s.In
		}
	}
	return 0
}

// shadowed: the host's routes lead to the containers, and not to a VPN or a LAN with the same subnet.
func (w *way) shadowed() {
	if !w.routes() {
		return
	}
	for _, x := range []struct {
		side Side
		r    look.Route
	}{{w.From, w.Back}, {w.To, w.Host.Route}} {
		in, _, ok := w.hostLink(x.side)
		l, ok2 := w.entry(x.side)
		if !ok || !ok2 || in.Kind != "veth" || x.r.Link == l.Index {
			continue
		}
		leads := "it has none"
		if o, ok := w.Host.Link(x.r.Link); ok {
			leads = "it leads to " + o.Name
		}
		w.stops("host", cause{HostRoute, x.side.Name, fmt.Sprintf("this host's route to %s (%s) does not lead to %s: %s", x.side.Name, x.side.Addr, l.Name, leads),
			fmt.Sprintf("ip route get %s; look for a VPN or LAN with that subnet, and for the address of %s", x.side.Addr, l.Name)})
		return
	}
}

// routes reports whether the packet passes this host's routes, and not a bridge or a parent alone.
func (w *way) routes() bool {
	switch w.From.Kind {
	case Container:
		return w.From.View.Route.Via.IsValid() || w.To.Kind == ThisHost
	case Address: // on another host; with br_netfilter, it arrives on the bridge
		to, _ := w.entry(w.To)
		on := w.arrivedOn(false)
		return on != 0 && on != to.Index
	case ThisHost:
	}
	return true
}

// entry returns the host's link on which a container's packets arrive: the bridge, or its port.
func (w *way) entry(s Side) (look.Link, bool) {
	_, port, ok := w.hostLink(s)
	if !ok {
		return w.Host.Link(w.Host.Route.Link)
	}
	if br, ok := w.Host.Link(port.Master); ok {
		return br, true
	}
	return port, true
}
