package upgradenotes

import (
	"fmt"
	"slices"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/plugin"
)

// findPoliciesThatReturn names the networks whose policy of `weft policy set` closes more than their options. After
// they are removed and created again, it returns, or their containers are refused.
func findPoliciesThatReturn(f Facts) (notes []string) {
	for _, p := range f.Policies {
		n, found := f.network(p.ID)
		if !found || p.Set.IsZero() || n.Scope == "swarm" {
			continue
		}
		byCommand, err := policy.Parse(p.Policy)
		ofOptions := policyOfOptions(n)
		if err != nil || ofOptions.Within(byCommand) {
			continue
		}
		effect := "gets that policy back"
		isBypassed := func(own status.Network) bool { return own.ID == p.ID && len(f.bypassedLimits(own)) > 0 }
		switch {
		case !byCommand.Within(ofOptions):
			effect = "refuses its containers, because that policy also opens paths"
		case slices.ContainsFunc(f.Status.Networks, isBypassed):
			effect = "gets that policy back and egress=driver, or refuses its containers if it cannot have that egress"
		}
		notes = append(notes, fmt.Sprintf("%s has a policy of `weft policy set` that closes more than its options. "+
			"Once it is removed and created again, it %s. Write the policy that you want into its options, "+
			"and apply the same with `weft policy set`; `weft doctor` prints the lines for the present one", subject(n), effect))
	}
	return notes
}

// policyOfOptions returns the policy with which a network was created.
func policyOfOptions(n engine.Network) policy.Policy {
	generic := map[string]any{}
	for key := range record.PolicyOptions(policy.Policy{}) {
		if value, set := n.Options[key]; set {
			generic[key] = value
		}
	}
	options := record.RespellOptions(map[string]any{plugin.OptionGeneric: generic})
	parsed, _ := record.ParseNetworkOptions(options, []string{record.ModeBridge}, record.ModeBridge) // The plugin has accepted them.
	return parsed.Options.Policy
}
