package doctor

import (
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/report/compose"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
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
			inDocker := f.dockerNetwork(n.ID)
			ofOptions, _ := record.PolicyOf(inDocker.Options) // A stored network may have rules that a new one is refused.
			if err != nil || rules.Equal(ofOptions) {
				continue
			}
			var x health.Finding
			switch {
			case ignoresNewOptions(n) && !ofOptions.Zero():
				x = policyOverridden(inDocker, rules, ofOptions)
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

func policyOverridden(n engine.Network, inEffect, ofOptions policy.Policy) health.Finding {
	command := remedy.SetPolicy(n.Name, ofOptions.FileToReplace(inEffect))
	x := health.PolicyOverridden.Of("network "+terminal.Short(n.ID), "")
	return x.Doing("if the options are outdated, correct them and create the network again; otherwise, apply their policy on all hosts: %s", command)
}

// dockerNetwork returns the network with an ID as Docker shows it, or the zero value.
func (f Facts) dockerNetwork(id string) engine.Network {
	if f.Engine == nil {
		return engine.Network{}
	}
	at := slices.IndexFunc(f.Engine.Networks, func(n engine.Network) bool { return n.ID == id })
	if at < 0 {
		return engine.Network{}
	}
	return f.Engine.Networks[at]
}
