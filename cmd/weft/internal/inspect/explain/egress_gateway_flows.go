package explain

import (
	"fmt"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/nettrace"
)

// readGatewayFlows reads what the egress gateway tracks from the sender to the receiver.
func (c *collector) readGatewayFlows() {
	if c.gateway != nil {
		c.GatewayFlows, _ = c.gateway.Flows(c.From.Addr, c.To.Addr) // without ctnetlink, the probe alone decides
	}
}

// masqueradedProbe returns the probe's conntrack entry in the egress gateway, if the gateway masqueraded it.
func (f *Facts) masqueradedProbe() (nettrace.Flow, bool) {
	for _, flow := range f.GatewayFlows {
		if flow.SourceNAT && flow.Proto == f.Probe.Proto && flow.Port == f.Probe.Port && flow.At == f.Probe.At {
			return flow, true
		}
	}
	return nettrace.Flow{}, false
}

// checkGatewayFlows finds a running flow that the egress gateway tracked before it had its NAT rule. The kernel applies
// NAT rules only to a flow's first packet, so that flow stays dead although a probe passes. TCP recovers, because it
// connects again from another port.
func (w *pathCheck) checkGatewayFlows() {
	probe, ok := w.masqueradedProbe()
	stale := func(flow nettrace.Flow) bool {
		asked := w.Port == 0 || flow.Proto == probe.Proto && flow.At == w.Port
		return asked && flow.Proto != "tcp" && flow.Zone == probe.Zone && !flow.SourceNAT && !flow.Replied
	}
	if !ok || !slices.ContainsFunc(w.GatewayFlows, stale) {
		return
	}
	name := w.EgressGateway.Name
	why := fmt.Sprintf("a running flow began before the egress gateway %s had its NAT rule, so only new flows are masqueraded", name)
	do := w.zoneRemedy()
	if probe.Zone != 0 {
		do = w.EgressGateway.restartAdvice() + "; it must set its conntrack zone after its MASQUERADE rule (docs/guides/vpn.md)"
	}
	w.block(name, cause{StaleFlow, name, why, do})
}

// noteMissingZone warns of an egress gateway that keeps using the conntrack entries from before its NAT rule.
func (f *Facts) noteMissingZone(a *Answer) {
	probe, ok := f.masqueradedProbe()
	if !ok || probe.Zone != 0 || !a.Reachable || a.Differs != "" {
		return
	}
	a.Differs = fmt.Sprintf("%s sets no conntrack zone: unless it flushes conntrack, running UDP flows can hang when it restarts", f.EgressGateway.Name)
	a.Do = f.zoneRemedy()
}

func (f *Facts) zoneRemedy() string {
	program := "iptables"
	if f.To.Addr.Is6() {
		program = "ip6tables"
	}
	rule := fmt.Sprintf("docker exec %s %s -t raw -A", f.EgressGateway.Name, program)
	return fmt.Sprintf("let %s add these rules at each start, after its MASQUERADE rule (wg-quick: as the last PostUp); for now: "+
		"%s OUTPUT -j CT --zone 1 && %[2]s PREROUTING -j CT --zone 1", f.EgressGateway.Name, rule)
}
