package doctor

import (
	"cmp"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/report/compose"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/remedy"
	"github.com/weftnet/weft/internal/swarm"
	"github.com/weftnet/weft/internal/terminal"
)

// checkPoliciesByCommand finds the policies of `weft policy set` that end with their networks. The plugin itself reports
// those of Compose projects.
func checkPoliciesByCommand(f Facts) (list []health.Finding) {
	for _, p := range f.Plugins {
		for _, n := range p.Networks {
			if !n.PolicyByCommand || n.PolicyOverridesCompose || n.Options[record.OptionPolicyName] != "" {
				continue
			}
			rules, err := policy.Parse(p.Policies[n.ID])
			inDocker := f.dockerNetwork(n.ID)
			ofOptions, _ := record.PolicyOfExisting(inDocker.Options) // The plugin has accepted them.
			if err != nil || rules.Zero() || rules.Equal(ofOptions) { // Losing such a policy opens nothing.
				continue
			}
			x := health.PolicyTemporary.Of("network "+terminal.Short(n.ID), "it comes from `weft policy set`").About(n.ID)
			if swarm.IsNetwork(n.ID) {
				x.Compose = compose.PolicyOptions(rules)
			} else {
				x.Do = remedy.NamePolicy(terminal.Short(n.ID), cmp.Or(n.PolicyStoredAs, "NAME"), inDocker.Labels.ComposeProject != "")
			}
			list = append(list, x)
		}
	}
	return list
}

// checkPoliciesOfOtherHosts finds the overlays to which `weft policy forget` on another host has given other rules than
// those of this host's options.
func checkPoliciesOfOtherHosts(f Facts) (list []health.Finding) {
	for _, p := range f.Plugins {
		for _, n := range p.Networks {
			options := f.dockerNetwork(n.ID).Options
			isUnknown := n.Options["policy"] != "" && p.Policies[n.ID] == ""
			if n.PolicyByCommand || isUnknown || options[record.OptionVNI] == "" {
				continue
			}
			rules, err := policy.Parse(cmp.Or(p.Policies[n.ID], "policy=open"))
			ofOptions, _ := record.PolicyOfExisting(options) // The plugin has accepted them.
			if err == nil && !rules.Equal(ofOptions) {
				x := health.PoliciesDiffer.Of("network "+terminal.Short(n.ID), "it has the rules of another host's options, after `weft policy forget` there")
				x.Follows = "the rules of this host's options have no effect until the network is created again"
				list = append(list, x.About(n.ID).Doing("give all hosts the same options, or return to this host's, which may open paths: "+
					"`weft policy forget %s`", terminal.Short(n.ID)))
			}
		}
	}
	return list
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
