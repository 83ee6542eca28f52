package doctor

import (
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/terminal"
)

// checkPolicyRules finds policy rules that appear to be in force but have no effect.
func checkPolicyRules(f Facts) (list []health.Finding) {
	for _, p := range f.Plugins {
		for _, n := range p.Networks {
			current, err := policy.Parse(p.Policies[n.ID])
			if err != nil {
				continue // the network's policy is absent or unknown
			}
			list = append(list, unmatchedRules(n, health.DenyUnmatched, "deny", current.Deny)...)
			list = append(list, unmatchedRules(n, health.AllowUnmatched, "allow", current.Allow)...)
			list = append(list, hostLocalRules(n, current)...)
			list = append(list, f.swallowedRules(n, current)...)
		}
	}
	return list
}

// unmatchedRules returns a finding for each rule with a group that no container has.
func unmatchedRules(n status.Network, code health.Code, verb string, rules []policy.Rule) (list []health.Finding) {
	for _, rule := range rules {
		groups := policy.Policy{Deny: []policy.Rule{rule}}.Groups()
		empty := slices.DeleteFunc(groups, func(group string) bool {
			return !slices.Contains(n.EmptyGroups, group) || input.LooksLikeAddress(group) // the plugin itself reports mistyped addresses
		})
		if len(empty) > 0 {
			list = append(list, code.Of("network "+terminal.Short(n.ID), "%s %s: %s", verb, rule, policy.Unused(empty)).About(n.ID))
		}
	}
	return list
}

// swallowedRules returns a finding if a comment in the network's options contains a rule. Only the engine still has the
// comments. They no longer matter once `weft policy set` has replaced the rules of the options.
func (f Facts) swallowedRules(n status.Network, current policy.Policy) []health.Finding {
	if f.Engine == nil {
		return nil
	}
	i := slices.IndexFunc(f.Engine.Networks, func(e engine.Network) bool { return e.ID == n.ID })
	if i < 0 {
		return nil
	}
	typed := f.Engine.Networks[i].Options
	err := record.CheckComments(typed)
	if err == nil || !hasRules(current.Allow, typed["allow"]) || !hasRules(current.Deny, typed["deny"]) {
		return nil
	}
	return []health.Finding{health.MisreadOption.Of("network "+terminal.Short(n.ID), "%v", err).About(n.ID)}
}

// hasRules reports whether the value of an option has exactly these rules.
func hasRules(rules []policy.Rule, value string) bool {
	typed, _ := policy.ParseRules(value) // an empty value yields no rules
	return slices.EqualFunc(rules, typed, func(a, b policy.Rule) bool { return a.String() == b.String() })
}
