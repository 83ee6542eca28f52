package explain

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/cmd/weft/internal/report/compose"
	"github.com/weftnet/weft/internal/remedy"
	"github.com/weftnet/weft/internal/terminal"
)

// pathCheck records the steps along the path until one blocks the packet. Each check method adds steps.
type pathCheck struct {
	*Facts
	steps []Step
	stop  *cause
	// advisedEndpoint is an address of the endpoint that the advice changes, if that may belong to neither side.
	advisedEndpoint netip.Addr
}

func (w *pathCheck) pass(where, format string, args ...any) {
	w.steps = append(w.steps, Step{Where: where, Found: fmt.Sprintf(format, args...)})
}

// block records what blocks the packet. Explain runs no further check after it.
func (w *pathCheck) block(where string, c cause) {
	w.steps = append(w.steps, Step{Where: where, Found: c.why, Stops: true})
	w.stop = &c
}

// replaceCause replaces what blocks the packet with the fault of this host that it follows from.
func (w *pathCheck) replaceCause(c cause) {
	w.steps = w.steps[:len(w.steps)-1]
	w.block("host", c)
}

// checks returns the checks in the order of the packet's path.
func (w *pathCheck) checks() []func() {
	if _, _, apart := w.lacksHostAccess(); apart && w.behindPort {
		// Only the packets of the published port take the host's route to this container, so the probe shows nothing.
		return []func(){w.checkRunning, w.checkHostLinks, w.checkReceiver, w.checkListener}
	}
	return []func(){
		w.checkRunning, w.checkOverlap, w.checkHostToTenant, w.checkMACFilter, w.checkArrival, w.checkCommonNetwork,
		w.checkLANToBridge, w.checkSLAAC, w.checkAdvertisedAddress, w.checkHostAddress, w.checkSender, w.checkHostLinks,
		w.checkPrivateOnly, w.checkEgress, w.checkGateway, w.checkGatewayFlows, w.checkIsolation, w.checkHostRoutes,
		w.checkRemoteHost, w.checkNextHop, w.checkReceiver, w.checkDirectReply,
		func() { w.checkFirewall(false) }, func() { w.checkForwarding(false) }, w.checkListener,
		w.checkReturnRoute, func() { w.checkFirewall(true) }, func() { w.checkForwarding(true) },
		w.checkSenderAnnounced, w.checkOtherHost, w.checkAnswered,
	}
}

// Explain derives a verdict from the facts.
func Explain(f Facts) Answer {
	w := &pathCheck{Facts: &f}
	for _, check := range w.checks() {
		check()
		if w.stop != nil {
			break
		}
	}
	w.blameCopy()
	w.blameWaitingPort()
	w.blameSimilarPort()
	w.blameRejectingRoute()
	w.blameHostAddress()
	a := Answer{
		From: f.From.Name, To: f.target(), FromAddress: f.From.Addr, ToAddress: f.To.Addr,
		Code: Reachable, Reachable: f.Outcome == nettrace.Answered || w.stop == nil, Steps: w.steps,
		AdvisedEndpoint: w.advisedEndpoint,
	}
	if w.stop != nil && w.stop.code == EgressRefused { // weft's egress proxy replied to the probe
		a.Reachable = false
	}
	if w.stop != nil && w.stop.code == StaleFlow { // the probe is a new flow
		a.Reachable = false
	}
	switch {
	case !a.Reachable:
		a.Code, a.Culprit, a.Why, a.Do = w.stop.code, w.stop.culprit, w.stop.why, w.stop.do
	case w.stop != nil && w.stop.code == NoCommonNetwork:
		a.Why, a.Do = ", but only by its address: "+w.stop.why, w.stop.do
	case w.stop != nil:
		a.Differs = "a probe was answered, although " + w.stop.why
	case f.EgressGateway.Name != "":
		a.Why = ", through container " + f.EgressGateway.Name
	}
	if by, list := f.egressAllowlist(); by != "" && !f.listed(list) && a.Reachable && f.Port != 0 && a.Differs == "" {
		a.Differs = fmt.Sprintf("egress_allow of network %s decides later, by the name that a program sends: weft status refused", by)
		if f.lookedUp {
			a.Differs = fmt.Sprintf("egress_allow of network %s allows it, but weft itself answered the probe; to try the site: weft explain host %s", by, a.To)
		} else if f.site() {
			a.Differs = fmt.Sprintf("egress_allow of network %s allows it if the container has --dns (docs/egress.md), "+
				"but weft itself answered the probe; to try the site: weft explain host %s", by, a.To)
		}
	}
	switch {
	case !a.Reachable || f.Fits == 0:
	case f.Port != 0: // the probe to the port succeeded, so perhaps only pings are lost
		a.Differs = fmt.Sprintf("pings of more than %d bytes are lost; if connections hang: %s", f.Fits, f.mtuAdvice())
	default:
		a.Reachable, a.Code, a.Culprit = false, LargePacketsLost, fmt.Sprint(f.Fits)
		a.Why = fmt.Sprintf("packets of more than %d bytes are lost on the path, and the sender gets no ICMP error", f.Fits)
		a.Do = `allow ICMP "fragmentation needed" on the path; or ` + f.mtuAdvice()
		a.Steps = append(a.Steps, Step{Where: f.From.Name, Found: fmt.Sprintf("its interface allows packets of %d bytes; %s", f.Full, a.Why), Stops: true})
	}
	w.noteAsymmetricPath(&a)
	f.noteOtherHostAddress(&a)
	f.noteMissingZone(&a)
	f.noteKeptSource(&a)
	f.adviseThreadRoutes(&a)
	return a
}

// target returns the receiver and its port for messages.
func (f *Facts) target() string {
	switch {
	case f.Port == 0:
		return f.To.Name
	case f.To.Kind == Address && !f.To.Named, f.To.Name == f.To.Addr.String():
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
		if s.detachedService {
			w.block(s.Name, w.detachedServiceCause(s))
			return
		}
		if s.isStopped() {
			w.block(s.Name, w.notRunningCause(s))
			return
		}
	}
	for _, s := range []Side{w.From, w.To} {
		switch {
		case s.Kind != Container:
		case networkNames(s) == "none":
			w.block(s.Name, cause{AddressMissing, s.Name, s.Name + " has --network none",
				fmt.Sprintf("docker network disconnect none %s && %s", s.Name, connectAdvice(s))})
			return
		case s.stranded != nil && !s.Addr.IsValid():
			w.block(s.Name, *s.stranded)
			return
		case s.Name != w.To.Name && !w.To.Addr.IsValid() && w.To.Kind == Container: // The sender's address depends on the receiver's.
			w.pass(s.Name, "runs")
		case !s.Addr.IsValid() && len(s.Endpoints) > 0 && !w.To.Addr.IsValid():
			w.block(w.To.Name, cause{AddressMissing, w.To.Name, w.To.Name + " has no address", "connect it to a network that gives it one"})
			return
		case !s.Addr.IsValid() && len(s.Endpoints) > 0:
			w.block(s.Name, cause{AddressMissing, s.Name, fmt.Sprintf("%s has no address of the same IP version as %s", s.Name, w.To.Addr),
				w.ipv6Advice(s)})
			return
		case !s.Addr.IsValid():
			w.block(s.Name, s.noNetworkCause())
			return
		default:
			w.pass(s.Name, "runs")
		}
	}
}

// noNetworkCause returns the cause for a container without endpoints. Docker refuses to connect a sidecar to a network.
func (s Side) noNetworkCause() cause {
	if s.owner != nil {
		return cause{AddressMissing, s.Name, fmt.Sprintf("%s shares the network of %s, and has no suitable address there", s.Name, s.owner.Name),
			"ask about " + s.owner.Name + " in its place"}
	}
	return cause{AddressMissing, s.Name, s.Name + " is on no network", connectAdvice(s)}
}

// connectAdvice says how a container without a network gets one. Only the user knows which it belongs on.
func connectAdvice(s Side) string {
	return "docker network connect NETWORK " + s.Name + "; all members of that network then reach it, and on a LAN network all devices"
}

// notRunningCause returns the cause for a container that is down. If its last start has failed, the next one will too.
func (f *Facts) notRunningCause(s Side) cause {
	c := cause{NotRunning, s.Name, fmt.Sprintf("%s does not run (%s)", s.Name, s.State), f.startAdvice(s)}
	if s.startError != "" && s.State != "restarting" {
		c.why += "; its last start has failed: " + terminal.Printable(s.startError)
		c.do = "fix that error, then: " + c.do
	}
	return c
}

// startAdvice says how to start a container that does not run.
func (f *Facts) startAdvice(s Side) string {
	if s.State == "restarting" {
		return "find out why it ends: docker logs " + s.Name
	}
	advice := remedy.Start(s.Name).Text("")
	if s.owner != nil {
		return AfterOwner(s.Name, *s.owner, advice)
	}
	for _, e := range s.Endpoints {
		if e.Network != "" && len(f.engineNetworks) > 0 && f.engineNetwork(e).ID == "" {
			return fmt.Sprintf("%s; if that fails because its network %s was removed: weft doctor", advice, e.NetworkName)
		}
	}
	return advice
}

// recreateProjectAdvice says how Compose connects the containers of a side's project again.
func (f *Facts) recreateProjectAdvice(s Side) string {
	var version string
	for _, n := range f.engineNetworks {
		if n.Labels.ComposeProject == s.project {
			version = n.Labels.ComposeVersion
		}
	}
	return "to recreate the project's containers, " + compose.SaveFiles + ", then run " +
		compose.InProject(compose.Program(version)+" up -d --force-recreate", s.project)
}

// detachedServiceCause explains a container of Compose without a network. docker start would leave it so.
func (f *Facts) detachedServiceCause(s Side) cause {
	c := cause{
		AddressMissing, s.Name, s.Name + " is on no network, as when docker compose -f skips an override and replaces the network",
		f.recreateProjectAdvice(s) + "; see also weft doctor",
	}
	if s.State != "running" {
		c.code = NotRunning
		c.why += "; it does not run (" + s.State + ")"
	}
	return c
}

// checkCommonNetwork checks that both containers share a network: the engine resolves names only within one.
func (w *pathCheck) checkCommonNetwork() {
	if w.From.Kind != Container || w.To.Kind != Container || !w.To.Named || len(w.From.Endpoints) == 0 || len(w.To.Endpoints) == 0 {
		return
	}
	common := w.commonNetworks()
	if len(common) > 0 {
		w.pass(w.From.Name, "is on network %s like %s, which has the address %s", strings.Join(common, " and "), w.To.Name, w.To.Addr)
		return
	}
	w.block(w.From.Name, cause{
		NoCommonNetwork, w.From.Name,
		fmt.Sprintf("%s is on %s, and %s on %s: no network in common", w.From.Name, networkNames(w.From), w.To.Name, networkNames(w.To)),
		w.joinAdvice(),
	})
}

// checkLANToBridge catches a LAN container that addresses a bridge container directly. Unless a router leads there,
// the LAN reaches the host's bridges only at published ports.
func (w *pathCheck) checkLANToBridge() {
	in, out, ok := w.hostLink(w.To)
	if w.Outcome == nettrace.Answered || !w.onParent(w.From) || !ok || in.Kind != "veth" || len(w.commonNetworks()) > 0 || w.passed(AtHost, false, "arrived") {
		return
	}
	if slices.ContainsFunc(w.Host.Links, func(l nettrace.Link) bool { return l.Master == out.Master && l.Kind != "veth" && l.Kind != "vxlan" }) {
		return // the bridge has a port on the LAN
	}
	from, _ := w.From.endpoint()
	to, _ := w.To.endpoint()
	do := w.joinAdvice() + "; or " + publishAdvice + ", and use an address of this host"
	if n, known := w.network(from.Network); known && n.Options["host_access"] != "true" {
		do += "; that needs host access, " + w.hostAccessAdvice(from)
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
