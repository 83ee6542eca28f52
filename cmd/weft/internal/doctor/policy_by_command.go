package doctor

import (
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/report/compose"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/remedy"
	"github.com/weftnet/weft/internal/swarm"
	"github.com/weftnet/weft/internal/terminal"
)

// checkPoliciesByCommand finds policies set with `weft policy set` that are not those of their networks' options.
func checkPoliciesByCommand(f Facts) (list []health.Finding) {
	for _, p := range f.Plugins {
		for _, n := range p.Networks {
			if !n.PolicyByCommand {
				continue
			}
			rules, err := policy.Parse(p.Policies[n.ID])
			ofOptions := f.policyOfOptions(n.ID)
			if err != nil || rules.Equal(ofOptions) {
				continue
			}
			var x health.Finding
			switch {
			case ignoresNewOptions(n) && !ofOptions.Zero():
				x = policyOverridden(n, rules, ofOptions)
			case rules.Zero(): // Losing this policy allows no more traffic.
				continue
			default:
				x = health.PolicyTemporary.Of("network "+terminal.Short(n.ID), "it comes from `weft policy set`")
				x.Compose = compose.PolicyOptions(rules)
			}
			list = append(list, x.About(n.ID))
		}
	}
	return list
}

// ignoresNewOptions reports whether an overlay was created under a policy that had been set earlier. A swarm's network
// does not count, because its nodes always create it with its original options.
func ignoresNewOptions(n status.Network) bool {
	return n.PolicyAdopted && n.Mode == record.ModeOverlay && !swarm.IsNetwork(n.ID)
}

func policyOverridden(n status.Network, inEffect, ofOptions policy.Policy) health.Finding {
	command := remedy.SetPolicy(hoststatus.Title(n), ofOptions.FileToReplace(inEffect))
	x := health.PolicyOverridden.Of("network "+terminal.Short(n.ID), "")
	return x.Doing("if the options are outdated, correct them and create the network again; otherwise, apply their policy on all hosts: %s", command)
}

// policyOfOptions returns the policy in a network's options. It is zero if that is unknown.
func (f Facts) policyOfOptions(id string) policy.Policy {
	if f.Engine == nil {
		return policy.Policy{}
	}
	at := slices.IndexFunc(f.Engine.Networks, func(n engine.Network) bool { return n.ID == id })
	if at < 0 {
		return policy.Policy{}
	}
	p, _ := record.PolicyOf(f.Engine.Networks[at].Options) // A stored network may have rules that a new one is refused.
	return p
}
