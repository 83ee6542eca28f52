package record

import (
	"fmt"
	"maps"
	"slices"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/internal/lazyregexp"
)

// OptionPolicyName names the stored policy of a network.
const OptionPolicyName = "policy_name"

// policyName admits what Docker's containers and Compose's networks are called. Such a name needs no quotes in a shell.
var policyName = lazyregexp.New(`^[a-zA-Z0-9][a-zA-Z0-9_.-]{0,127}$`)

// ParsePolicyName returns the name of a stored policy, or an error if it is none.
func ParsePolicyName(name string) (string, error) {
	if !policyName().MatchString(name) {
		return "", fmt.Errorf("%q is not the name of a policy; write a letter or digit, and then at most 127 of these or of _ . -, as shop_default",
			Clip(name))
	}
	return name, nil
}

// checkOnePolicy refuses options that both name a policy and have one.
func checkOnePolicy(options map[string]string) error {
	name := options[OptionPolicyName]
	for _, key := range slices.Sorted(maps.Keys(options)) {
		if name != "" && IsPolicyOption(key) {
			return fmt.Errorf("option %s: conflicts with policy_name; move it into the policy's file, and apply that with `weft policy set %s FILE`", key, name)
		}
	}
	return nil
}

// PolicyChange is a policy that a command has given a network, as the hosts of an overlay pass it on.
type PolicyChange struct {
	Policy policy.Policy
	Set    uint64 // Set is the timestamp, or 0 if there has been no change.
	// Released is set if `weft policy forget` has returned the network to the policy of its options.
	Released bool
	// Name is what the policy is stored under, and Project the network's Compose project. Both may be unknown.
	Name, Project string
}

// LastPolicyChange returns the network's policy with its origin.
func (n Network) LastPolicyChange() PolicyChange {
	return PolicyChange{Policy: n.Options.Policy, Set: n.PolicySet, Released: n.PolicyReleased, Name: n.PolicyStoredAs, Project: n.PolicyProject}
}

// ChangePolicy gives the network another policy.
func (n *Network) ChangePolicy(c PolicyChange) {
	n.Options.Policy = c.Policy
	n.PolicySet, n.PolicyReleased = c.Set, c.Released
	n.PolicyStoredAs, n.PolicyProject = c.Name, c.Project
}

// PolicyByCommand reports whether the policy comes from `weft policy set`, and not from the network's options.
func (n Network) PolicyByCommand() bool { return n.PolicySet != 0 && !n.PolicyReleased }

// ProvisionalPolicy is the timestamp of a policy that `weft policy init` has taken from a network's options. Like those, it
// holds only on this host, and any policy that was set replaces it.
const ProvisionalPolicy = 1
