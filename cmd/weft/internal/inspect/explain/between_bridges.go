package explain

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/plugin"
)

// This file is about a container that uses a published port of a container on another bridge.

// readPublisher finds the container behind the published port, and whether the host has masqueraded the probe.
func (c *collector) readPublisher(e *engine.Engine) {
	target, published := c.publishedTarget()
	if !published || c.From.Kind != Container {
		return
	}
	publisher, container, err := resolveSide(e, target.Addr().String())
	if err != nil || container == nil {
		return
	}
	c.publisher = publisher
	from, _ := c.From.endpoint()
	c.senderWithoutNAT = slices.ContainsFunc(e.Networks, func(n engine.Network) bool { return n.ID == from.Network && lacksNAT(n) })
	flows, _ := c.here.Flows(c.From.Addr, c.To.Addr) // Without them, only a note is missing.
	c.sourceKept = c.passed(AtHost, false, "forwarded") && slices.ContainsFunc(flows, func(f nettrace.Flow) bool {
		return f.Proto == c.Probe.Proto && f.Port == c.Probe.Port && f.At == c.Probe.At && !f.SourceNAT
	})
}

// publisherOnSendersNetwork returns the publisher's address on the sender's network, if it publishes on another one.
func (f *Facts) publisherOnSendersNetwork() (netip.Addr, bool) {
	from, _ := f.From.endpoint()
	for _, e := range f.publisher.Endpoints {
		if addr := endpointAddr(e, f.To.Addr.Is6()); e.Network == from.Network && addr != f.publisher.Addr {
			return addr, true
		}
	}
	return netip.Addr{}, false
}

// checkDirectReply catches a publisher that replies past the host. The sender then resets the connection, and the
// trace would blame the rule that drops the reset.
func (w *pathCheck) checkDirectReply() {
	addr, shared := w.publisherOnSendersNetwork()
	if !shared || !w.sourceKept || w.Outcome != nettrace.Silent || w.routedMode(w.From) {
		return
	}
	if w.UDP && !w.passed(AtFrom, true, "arrived") { // The program need not reply.
		return
	}
	from, _ := w.From.endpoint()
	target, _ := w.publishedTarget()
	w.block(w.publisher.Name, cause{OtherWayBack, w.publisher.Name,
		fmt.Sprintf("port %d leads to %s, which is on network %s too and replies there, past this host's NAT", w.Port, w.publisher.Name, from.NetworkName),
		fmt.Sprintf("connect to %s on that network, at %s", w.publisher.Name, netip.AddrPortFrom(addr, target.Port()))})
}

// sharedPolicyCause returns the cause of a drop in a chain of policies, if the sender's network has the publisher too.
// That policy sees the publisher both as a member and as an outside address.
func (w *pathCheck) sharedPolicyCause(chain string) (cause, bool) {
	addr, shared := w.publisherOnSendersNetwork()
	if !shared || !slices.Contains([]string{"asks", "answered", "shared_network"}, chain) {
		return cause{}, false
	}
	from, _ := w.From.endpoint()
	target, _ := w.publishedTarget()
	return cause{Policy, from.NetworkName,
		fmt.Sprintf("the policy of network %s, which has %s too, does not allow it", from.NetworkName, w.publisher.Name),
		fmt.Sprintf("weft policy test %s %s %s %d; %s; %s; then connect to %s", w.From.Name, addr, w.proto(), target.Port(), w.policyTestCommand(),
			w.allowRuleAdvice(from.NetworkName, Side{Kind: Address, Addr: addr}, target.Port()), netip.AddrPortFrom(addr, target.Port()))}, true
}

// noteKeptSource names masquerade_bridges if the publisher sees another source than on a bridge of Docker's. No probe
// shows whether its program minds.
func (f *Facts) noteKeptSource(a *Answer) {
	from, _ := f.From.endpoint()
	to, _ := f.publisher.endpoint()
	network, _ := f.network(to.Network)
	if !f.sourceKept || network.Mode != record.ModeBridge || network.Options[record.OptionMasqueradeBridges] != "" || !f.masquerades(from.Network) {
		return
	}
	remedy := f.changeAdvice(to, "-o "+record.OptionMasqueradeBridges+"=true")
	note := fmt.Sprintf("%s sees the client at %s, not at its gateway as with Docker's bridge; "+
		"if it serves only its own subnet, and is to serve the containers of all bridges: %s",
		f.publisher.Name, f.From.Addr, remedy)
	a.Differs = cmp.Or(a.Differs, note)
}

// masquerades reports whether a network has a bridge of weft's own, with NAT for the sender's IP family.
func (f *Facts) masquerades(id string) bool {
	n, _ := f.network(id)
	gatewayMode := n.Options[fmt.Sprintf("gateway_mode_ipv%d", record.FamilyOf(f.From.Addr))]
	hasBridge := n.Mode == record.ModeBridge || n.Mode == record.ModeOverlay
	return hasBridge && gatewayMode != string(record.GatewayRouted) && !f.senderWithoutNAT
}

// lacksNAT reports whether the options of a network turn masquerading off, or name an existing bridge.
func lacksNAT(n engine.Network) bool {
	on, err := strconv.ParseBool(n.Options[plugin.OptionMasquerade])
	return err == nil && !on || n.Options["bridge"] != ""
}
