package doctor

import (
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/netchange"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/terminal"
)

// checkBypassedPolicies finds the networks whose policy limits traffic with the outside, while containers exchange that
// traffic through docker_gwbridge.
func checkBypassedPolicies(f Facts) (list []health.Finding) {
	for _, p := range f.Plugins {
		for _, n := range p.Networks {
			subject := "network " + terminal.Short(n.ID)
			if n.EngineEgressReason != "" {
				finding := health.PolicyBypassed.Of(subject, "egress=engine bypasses %s, and stays: %s", n.BypassedLimits[0], n.EngineEgressReason)
				list = append(list, finding.About(n.ID).Doing("%s", netchange.DriverEgressAdvice(f.Engine, n)))
				continue
			}
			if names := f.containersWithEngineEgress(p, n); len(names) > 0 {
				finding := health.PolicyBypassed.Of(subject, "%s started with egress=engine", strings.Join(names, ", "))
				list = append(list, finding.About(n.ID).RestartingBy(f.restartAdvice(names...)))
			}
		}
	}
	return list
}

// containersWithEngineEgress returns the names of the containers that get egress=driver at their next start.
func (f Facts) containersWithEngineEgress(p Plugin, n status.Network) []string {
	return f.selectContainers(p, n, func(e status.Endpoint, _ engine.Container) bool { return e.EngineEgress || len(n.BypassedLimits) > 0 })
}

// checkIngressBypass finds the tasks that their policy closes to the outside, and that a swarm has connected to its
// ingress network. Clients then reach their published ports. And a task without a default route gets one on
// docker_gwbridge.
//
// Upstream: Docker 29.6.0: daemon/libnetwork/default_gateway.go, needDefaultGW.
func checkIngressBypass(f Facts) (list []health.Finding) {
	for _, p := range f.Plugins {
		for _, n := range p.Networks {
			current, err := policy.Parse(p.Policies[n.ID])
			if err != nil {
				continue // The network's policy is absent or unknown.
			}
			bypasses := func(e status.Endpoint, c engine.Container) bool {
				return f.isOnIngress(c) && (current.ClosesDNS(e.Groups) || !current.MayAdmitOutside(e.Groups))
			}
			if names := f.selectContainers(p, n, bypasses); len(names) > 0 {
				finding := health.PolicyBypassed.Of("network "+terminal.Short(n.ID), "Docker's ingress network has %s", strings.Join(names, ", "))
				list = append(list, finding.About(n.ID).Doing("give the service's published ports mode=host, or remove them"))
			}
		}
	}
	return list
}

func (f Facts) isOnIngress(c engine.Container) bool {
	return slices.ContainsFunc(f.Engine.Networks, func(n engine.Network) bool { return n.Ingress && c.AttachedTo(n.Name) })
}

// selectContainers returns the sorted names of a network's running containers that a function selects.
func (f Facts) selectContainers(p Plugin, n status.Network, selects func(status.Endpoint, engine.Container) bool) (names []string) {
	if f.Engine == nil {
		return nil
	}
	endpoints := map[string]status.Endpoint{}
	for _, e := range p.Endpoints {
		if e.Network == n.ID && e.State == "up" {
			endpoints[e.ID] = e
		}
	}
	for _, c := range f.Engine.Containers {
		for _, own := range c.Endpoints {
			if e, found := endpoints[own.ID]; found && selects(e, c) {
				names = append(names, c.Name)
			}
		}
	}
	slices.Sort(names)
	return names
}
