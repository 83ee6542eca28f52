package record

import (
	"fmt"
	"maps"
	"strings"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/internal/allowlist"
	"github.com/weftnet/weft/internal/plugin"
)

// An existing network may have values with another meaning than their author had in mind: an address range as the name
// of a group, a list as the name of one interface. A swarm sends the options of such networks again, and they must load
// with the effect that they had. So ParseNetworkOptions keeps that reading. The options of a new network go through
// RespellOptions before parsing, and through CheckNewOptions afterwards.

// RespellOptions returns the Options of CreateNetwork with values that ParseNetworkOptions reads as the user meant
// them. Invalid values stay as they are.
func RespellOptions(raw map[string]any) map[string]any {
	typed, err := stringOptions(raw[plugin.OptionGeneric])
	if err != nil || len(typed) == 0 {
		return raw
	}
	generic := maps.Clone(raw[plugin.OptionGeneric].(map[string]any))
	if rules, err := policy.ParseRules(typed["allow"]); err == nil && hasMisreads(policy.Policy{Allow: rules}) {
		generic["allow"] = rulesText(policy.ExpandRanges(rules))
	}
	if rules, err := policy.ParseRules(typed["deny"]); err == nil {
		// Deny rules normally keep their address ranges, because WithDeniedRanges applies them. If it cannot, as with
		// egress_allow, rewrite the ranges as subnets, so that parsing fails with an error that names the real problem.
		denied := policy.Policy{Deny: rules}
		if typed["egress_allow"] == "" {
			denied = denied.WithDeniedRanges()
		}
		if hasMisreads(denied) {
			generic["deny"] = rulesText(policy.ExpandRanges(rules))
		}
	}
	if list, err := allowlist.Parse(typed["egress_allow"]); err == nil && len(list.Misreads()) > 0 {
		generic["egress_allow"] = list.ExpandRanges().String()
	}
	if strings.Contains(typed[plugin.OptionTrusted], ",") {
		generic[plugin.OptionTrusted] = strings.Join(splitInterfaces(typed[plugin.OptionTrusted]), ":")
	}
	respelled := maps.Clone(raw)
	respelled[plugin.OptionGeneric] = generic
	return respelled
}

// OpensIfRespelled reports whether a stored network would allow more if it were created again with its options.
func (o Options) OpensIfRespelled() bool {
	raw := map[string]any{plugin.OptionGeneric: map[string]any{
		"allow":              rulesText(o.Policy.Allow),
		"egress_allow":       o.EgressAllow.String(),
		plugin.OptionTrusted: strings.Join(o.Trusted, ":"),
	}}
	return !Equal(RespellOptions(raw), raw)
}

func hasMisreads(p policy.Policy) bool { return len(p.Misreads()) > 0 }

func rulesText(rules []policy.Rule) string {
	texts := make([]string, len(rules))
	for i, rule := range rules {
		texts[i] = rule.String()
	}
	return strings.Join(texts, "; ")
}

// CheckNewOptions refuses the Options of a new network if a value would not have the effect that it appears to have.
// It leaves invalid values to ParseNetworkOptions.
func CheckNewOptions(raw map[string]any) error {
	typed, _ := stringOptions(raw[plugin.OptionGeneric])
	if err := CheckComments(typed); err != nil {
		return err
	}
	respelled, _ := stringOptions(RespellOptions(raw)[plugin.OptionGeneric])
	var o Options
	o.Policy.Allow, _ = policy.ParseRules(respelled["allow"])
	o.Policy.Deny, _ = policy.ParseRules(respelled["deny"])
	o.EgressAllow, _ = allowlist.Parse(respelled["egress_allow"])
	if misreads := o.withDeniedRanges().Misreads(); len(misreads) > 0 {
		return misreads[0]
	}
	if err := o.Policy.CheckGroupNames(); err != nil {
		return fmt.Errorf("option %w", err)
	}
	return nil
}

// CheckComments returns an error if a comment in a network's options, as typed, has swallowed a rule. The network's
// record has no comments, so it cannot show this mistake.
func CheckComments(typed map[string]string) error {
	for _, key := range []string{"deny", "allow"} {
		if err := policy.CheckComments(typed[key]); err != nil {
			return fmt.Errorf("option %s: %w", key, err)
		}
	}
	return nil
}

// Misreads returns an error for each value that does not have the effect that it appears to have.
func (o Options) Misreads() []error {
	var misreads []error
	for _, err := range o.Policy.Misreads() {
		misreads = append(misreads, fmt.Errorf("option %w", err))
	}
	for _, err := range o.EgressAllow.Misreads() {
		misreads = append(misreads, fmt.Errorf("option egress_allow: %w", err))
	}
	for _, name := range o.Trusted {
		if strings.Contains(name, ",") {
			misreads = append(misreads, fmt.Errorf("option %s: %q is taken for one interface; write %s",
				plugin.OptionTrusted, name, strings.Join(splitInterfaces(name), ":")))
		}
	}
	return misreads
}

// withDeniedRanges returns the options with the address ranges of deny rules in effect. A network with egress_allow is
// left unchanged, because it can have no rules about outside addresses.
func (o Options) withDeniedRanges() Options {
	if len(o.EgressAllow) == 0 {
		o.Policy = o.Policy.WithDeniedRanges()
	}
	return o
}
