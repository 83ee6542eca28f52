package doctor

import (
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/terminal"
)

// checkTenantEgress finds the networks of tenants whose policy or rates miss the traffic through docker_gwbridge. It
// leaves a policy that limits that traffic to checkBypassedPolicies.
func checkTenantEgress(f Facts) (list []health.Finding) {
	for _, p := range f.Plugins {
		for _, n := range p.Networks {
			if n.Tenant() == "" || n.Egress != record.EgressEngine || len(n.BypassedLimits) > 0 {
				continue
			}
			limited := slices.ContainsFunc(p.Endpoints, func(e status.Endpoint) bool { return e.Network == n.ID && e.Rates != "" })
			if limited || n.Options["policy"] != "" {
				list = append(list, health.EngineEgress.Of("network "+terminal.Short(n.ID), "tenant %s, egress=engine", n.Tenant()).About(n.ID))
			}
		}
	}
	return list
}
