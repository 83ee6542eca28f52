package explain

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/allowlist"
	"github.com/weftnet/weft/internal/kernel/look"
)

// pathCheck records the steps along the path until one blocks the packet. Each check method adds steps.
type pathCheck struct {
	*Facts
	steps []Step
	stop  *cause
}

func (w *pathCheck) pass(where, format string, args ...any) {
	w.steps = append(w.steps, Step{Where: where, Found: fmt.Sprintf(format, args...)})
}

// block records what blocks the packet. Explain runs no further check after it.
func (w *pathCheck) block(where string, c cause) {
	w.steps = append(w.steps, Step{Where: where, Found: c.why, Stops: true})
	w.stop = &c
}

// Explain derives an answer.
func Explain(f Facts) Answer {
	w := &pathCheck{Facts: &f}
	for _, check := range []func(){
		w.checkRunning, w.checkArrival, w.checkCommonNetwork, w.checkLANToBridge, w.checkSender, w.checkHostLinks, w.checkEgress, w.checkIsolation, w.checkHostRoutes, w.checkRemoteHost, w.checkNextHop, w.checkReceiver,
		func() { w.checkFirewall(false) }, func() { w.checkForwarding(false) }, w.checkListener,
		w.checkReturnRoute, func() { w.checkFirewall(true) }, func() { w.checkForwarding(true) }, w.checkAnswered,
	} {
		if check(); w.stop != nil {
			break
		}
	}
	a := Answer{
		From: f.From.Name, To: f.target(), FromAddress: f.From.Addr, ToAddress: f.To.Addr,
		Code: Reachable, Reachable: f.Outcome == look.Answered || w.stop == nil, Steps: w.steps,
	}
	if w.stop != nil && w.stop.code == EgressRefused { // weft itself answered the probe
		a.Reachable = false
	}
	switch {
	case !a.Reachable:
		a.Code, a.Culprit, a.Why, a.Do = w.stop.code, w.stop.culprit, w.stop.why, w.stop.do
	case w.stop != nil && w.stop.code == NoCommonNetwork:
		a.Why, a.Do = ", but only by its address: "+w.stop.why, w.stop.do
	case w.stop != nil:
		a.Differs = "a probe was answered, although " + w.stop.why
	}
	if by, list := f.egressAllowlist(); by != "" && !f.listed(list) && a.Reachable && f.Port != 0 && a.Differs == "" {
		a.Differs = fmt.Sprintf("egress_allow of network %s decides later, by the name that a program sends: weft status refused", by)
		if f.site() {
			a.Differs = fmt.Sprintf("egress_allow of network %s allows it if the container has --dns (docs/egress.md), but weft itself answered the probe; to try the site: weft explain host %s", by, a.To)
		}
	}
	switch {
	case !a.Reachable || f.Fits == 0:
	case f.Port != 0: // only pings may be lost
		a.Differs = fmt.Sprintf("pings of more than %d bytes are lost; if connections hang, create the network with -o mtu=%[1]d", f.Fits)
	default:
		a.Reachable, a.Code, a.Culprit = false, LargePacketsLost, fmt.Sprint(f.Fits)
		a.Why = fmt.Sprintf("packets of more than %d bytes are lost on the path, and the sender gets no ICMP error", f.Fits)
		a.Do = fmt.Sprintf("create the network with -o mtu=%d, or allow ICMP \"fragmentation needed\" on the path", f.Fits)
		a.Steps = append(a.Steps, Step{Where: f.From.Name, Found: fmt.Sprintf("its interface allows packets of %d bytes; %s", f.Full, a.Why), Stops: true})
	}
	return a
}

// egressAllowlist returns the name of the sender's network and its egress_allow, if that list applies to the
// receiver.
func (f *Facts) egressAllowlist() (string, allowlist.List) {
	from, _ := f.From.endpoint()
	to, _ := f.To.endpoint()
	n, ok := f.network(from.Network)
	if !ok || n.Options["egress_allow"] == "" || to.Network == from.Network {
		return "", nil
	}
	if f.To.Kind == Address && slices.ContainsFunc(n.Subnets, func(s status.Subnet) bool { return s.Pool.Contains(f.To.Addr) }) {
		return "", nil // a container of this network on another host
	}
	list, _ := allowlist.Parse(n.Options["egress_allow"]) // the plugin has written it
	return from.NetworkName, list
}

// listed reports whether egress_allow allows the receiver's address.
func (f *Facts) listed(list allowlist.List) bool {
	return list.Reaches(f.To.Addr, f.Port, f.To.Kind == ThisHost)
}

// site reports whether the user wrote the name of a site.
func (f *Facts) site() bool { return f.To.Kind == Address && f.To.Named }

// checkEgress checks that egress_allow lists the receiver, or may list its name. The probe cannot show this,
// because weft's proxy accepts the connection before it decides.
func (w *pathCheck) checkEgress() {
	by, list := w.egressAllowlist()
	if by == "" || w.Port == 0 || w.UDP || w.listed(list) {
		return
	}
	if w.site() && !list.Name(w.To.Name, w.Port) || w.To.Kind == ThisHost || !list.NamesAt(w.Port) {
		w.block("host", egressRefused(by))
	}
}

func egressRefused(network string) cause {
	return cause{EgressRefused, network, fmt.Sprintf("egress_allow of network %s does not allow it", network), "create the network again with it in egress_allow"}
}

// target returns the receiver and its port for messages.
func (f *Facts) target() string {
	switch {
	case f.Port == 0:
		return f.To.Name
	case f.To.Kind == Address && !f.To.Named:
		return netip.AddrPortFrom(f.To.Addr, f.Port).String() + f.suffix()
	}
	return fmt.Sprintf("%s:%d%s", f.To.Name, f.Port, f.suffix())
}

// suffix returns "/udp" for a UDP port, as Docker writes it.
func (f *Facts) suffix() string {
	if f.UDP {
		return "/udp"
	}
	return ""
}

// checkRunning checks that both containers are running and have an address.
func (w *pathCheck) checkRunning() {
	for _, s := range []Side{w.From, w.To} {
		if s.State == "paused" {
			w.block(s.Name, cause{NotRunning, s.Name, s.Name + " is paused", "docker unpause " + s.Name})
			return
		}
		if s.Kind == Container && s.State != "running" {
			w.block(s.Name, cause{NotRunning, s.Name, fmt.Sprintf("%s does not run (%s)", s.Name, s.State), "docker start " + s.Name})
			return
		}
	}
	for _, s := range []Side{w.From, w.To} {
		switch {
		case s.Kind != Container:
		case !s.Addr.IsValid() && len(s.Endpoints) > 0:
			w.block(s.Name, cause{AddressMissing, s.Name, fmt.Sprintf("%s has no address of the family of %s", s.Name, w.To.Addr),
				"create network " + networkNames(s) + " with --ipv6, or use an IPv4 address"})
			return
		case !s.Addr.IsValid():
			w.block(s.Name, cause{AddressMissing, s.Name, s.Name + " is on no network", "docker network connect NETWORK " + s.Name})
			return
		default:
			w.pass(s.Name, "runs")
		}
	}
}

// checkCommonNetwork checks that both containers share a network: the engine resolves names only within one.
func (w *pathCheck) checkCommonNetwork() {
	if w.From.Kind != Container || w.To.Kind != Container || !w.To.Named || len(w.From.Endpoints) == 0 || len(w.To.Endpoints) == 0 {
		return
	}
	common := w.commonNetworks()
	if len(common) > 0 {
		w.pass(w.From.Name, "is on network %s like %s: its name has the address %s", strings.Join(common, " and "), w.To.Name, w.To.Addr)
		return
	}
	w.block(w.From.Name, cause{
		NoCommonNetwork, w.From.Name, fmt.Sprintf("%s is on %s, and %s on %s: no network in common", w.From.Name, networkNames(w.From), w.To.Name, networkNames(w.To)),
		fmt.Sprintf("docker network connect %s %s", w.To.Endpoints[0].NetworkName, w.From.Name),
	})
}

// checkLANToBridge catches a LAN container that addresses a bridge container directly. Unless a router leads there,
// the LAN reaches the host's bridges only at published ports.
func (w *pathCheck) checkLANToBridge() {
	in, out, ok := w.hostLink(w.To)
	if w.Outcome == look.Answered || !w.onParent(w.From) || !ok || in.Kind != "veth" || len(w.commonNetworks()) > 0 || w.passed(AtHost, false, "arrived") {
		return
	}
	if slices.ContainsFunc(w.Host.Links, func(l look.Link) bool { return l.Master == out.Master && l.Kind != "veth" && l.Kind != "vxlan" }) {
		return // the bridge has a port on the LAN
	}
	from, _ := w.From.endpoint()
	to, _ := w.To.endpoint()
	do := fmt.Sprintf("docker network connect %s %s; or publish the port with -p, and use an address of this host", to.NetworkName, w.From.Name)
	if n, known := w.network(from.Network); known && n.Options["host_access"] != "true" {
		do += ", with -o host_access=true on network " + from.NetworkName
	}
	w.block(w.From.Name, cause{NetworksApart, to.NetworkName,
		fmt.Sprintf("%s is on the LAN, which reaches the containers of network %s only at published ports", w.From.Name, to.NetworkName), do})
}

func networkNames(s Side) string {
	var names []string
	for _, e := range s.Endpoints {
		names = append(names, e.NetworkName)
	}
	slices.Sort(names)
	return strings.Join(names, " and ")
}

// checkSender checks that the sender has an interface, an address and a route.
func (w *pathCheck) checkSender() {
	if w.From.Kind == Address {
		return // on another host
	}
	if w.checkInterface(w.From); w.stop != nil {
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
	for _, e := range w.From.Endpoints {
		if n, ok := w.network(e.Network); ok && n.Internal {
			w.block(w.From.Name, cause{InternalNetwork, e.NetworkName, fmt.Sprintf("network %s is internal, so %s has no route to %s", e.NetworkName, w.From.Name, w.To.Addr),
				"connect the container to a network without --internal too: docker network connect NETWORK " + w.From.Name})
			return
		}
	}
	w.block(w.From.Name, cause{NoRoute, w.From.Name, fmt.Sprintf("%s has no route to %s", w.From.Name, w.To.Addr), restartCommand(w.From)})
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
		w.block(s.Name, cause{AddressMissing, s.Name, fmt.Sprintf("no interface in %s has its address %s on network %s", s.Name, s.Addr, e.NetworkName), restartCommand(s)})
	case !l.Up:
		w.block(s.Name, cause{LinkDown, s.Name, fmt.Sprintf("interface %s in %s is down", l.Name, s.Name), restartCommand(s)})
	default:
		w.pass(s.Name, "has %s on interface %s, which is up", s.Addr, l.Name)
	}
}

// restartCommand returns the command that recreates a container's interfaces and routes. The container keeps its
// addresses and names.
func restartCommand(s Side) string { return "docker restart " + s.Name }

// checkNextHop checks that the next hop answers ARP or neighbor discovery.
func (w *pathCheck) checkNextHop() {
	r := w.From.View.Route
	hop := r.Via
	if !hop.IsValid() {
		hop = w.To.Addr
	}
	for _, n := range w.From.View.Neighbors {
		if n.Link != r.Link || n.Addr != hop || r.Local {
			continue
		}
		if !n.Failed {
			w.pass(w.From.Name, "knows the MAC address of %s: %s", hop, n.MAC)
			return
		}
		if w.To.Kind == Address || r.Via.IsValid() { // for a container, the reason follows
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
