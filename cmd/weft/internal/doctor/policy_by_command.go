package doctor

import (
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/report/compose"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/terminal"
)

// checkPoliciesByCommand finds policies set with `weft policy set`, which do not always outlive their network.
func checkPoliciesByCommand(f Facts) (list []health.Finding) {
	for _, p := range f.Plugins {
		for _, n := range p.Networks {
			if !n.PolicyByCommand {
				continue
			}
			rules, err := policy.Parse(p.Policies[n.ID])
			if err != nil || rules.Zero() { // the policy is unknown, or is empty, so that losing it allows no more traffic
				continue
			}
			if f.hasPolicyInOptions(n.ID, rules) {
				continue
			}
			x := health.PolicyTemporary.Of("network "+terminal.Short(n.ID), "it comes from `weft policy set`").About(n.ID)
			x.Compose = compose.PolicyOptions(rules)
			list = append(list, x)
		}
	}
	return list
}

// hasPolicyInOptions reports whether a network's options have a policy, as `weft network update` writes it.
func (f Facts) hasPolicyInOptions(id string, p policy.Policy) bool {
	return f.Engine != nil && slices.ContainsFunc(f.Engine.Networks, func(n engine.Network) bool {
		for key, value := range record.PolicyOptions(p) {
			if n.Options[key] != value {
				return false
			}
		}
		return n.ID == id
	})
}
