package create

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/remedy"
)

// The options that Docker shows do not say which policy a network has, because `weft policy set` overrides them. So this
// file compares a request with the policy in effect.

// hasPolicy reports whether a request says anything about the policy. It then describes the whole policy.
func (r Request) hasPolicy() bool {
	return !r.lan && slices.ContainsFunc(sortedKeys(r.given.options), record.IsPolicyOption)
}

// comparePolicy returns the command that gives an existing network the requested policy, or "" if it has that. rest is
// what remains to be compared with the network's options.
func (c Command) comparePolicy(ctx context.Context, r Request, existing engine.Network) (rest Request, command string, err error) {
	if !r.hasPolicy() {
		return r, "", nil
	}
	asked, err := record.PolicyOf(r.given.options)
	if err != nil {
		return r, "", ArgumentError{err}
	}
	n, found, err := c.policyInEffect(ctx, existing.ID)
	switch {
	case err != nil:
		return r, "", fmt.Errorf("network %s: exists already, but its policy is unknown: %w", existing.Name, err)
	case !found && existing.Scope == "swarm": // A node has a swarm's network only while it runs a task there.
		return r, "", nil
	case !found:
		return r, "", unknownToPluginError(existing.Name)
	}
	r.given = r.given.clone()
	maps.DeleteFunc(r.given.options, func(key, _ string) bool { return record.IsPolicyOption(key) })
	if r.overlay && n.EngineEgress && n.Tenant == "" && len(asked.OutsideLimits()) > 0 {
		setDefault(r.given.options, "egress", string(record.EgressDriver)) // A new overlay with this policy gets that.
	}
	return r, c.setPolicyCommand(existing.Name, n, asked), nil
}

// checkPredecessor refuses a network that would lack the policy which `weft policy set` gave the last one of its name.
func (c Command) checkPredecessor(ctx context.Context, r Request) error {
	if r.lan || c.ForSwarm || r.given.options[record.OptionPolicyName] != "" {
		return nil
	}
	list, err := c.StoredPolicies(ctx)
	if errors.Is(err, os.ErrPermission) {
		c.Warn(fmt.Sprintf("if an earlier network %s had a policy of `weft policy set`, this one lacks it; only root can check: sudo weft policy show",
			r.given.name))
	}
	at := slices.IndexFunc(list, func(s status.StoredPolicy) bool { return s.Name == r.given.name })
	if at < 0 || slices.ContainsFunc(c.Networks, func(n engine.Network) bool { return n.ID == list[at].Network }) {
		return nil
	}
	asked, _ := record.PolicyOf(r.given.options) // The plugin reports wrong options.
	if stored, err := policy.Parse(list[at].Policy); err == nil && (stored.Zero() || stored.Equal(asked)) {
		return nil
	}
	return fmt.Errorf("network %s: `weft policy set` has stored a policy under this name; to keep it, write -o policy_name=%[1]s "+
		"in place of any rules; to drop it, which opens what it closed, run `%sweft policy forget %[1]s`", r.given.name, c.Sudo)
}

func (c Command) policyInEffect(ctx context.Context, id string) (n matrix.Network, found bool, err error) {
	list, err := c.Policies(ctx)
	at := slices.IndexFunc(list, func(n matrix.Network) bool { return n.ID == id })
	if err != nil || at < 0 {
		return n, false, err
	}
	return list[at], true, nil
}

// setPolicyCommand returns the command that gives a network a policy, or "" if it has that.
func (c Command) setPolicyCommand(name string, n matrix.Network, asked policy.Policy) string {
	inEffect, err := policy.Parse(n.Policy)
	if err == nil && inEffect.Equal(asked) {
		return ""
	}
	return remedy.SetPolicyWith(c.Sudo, name, asked.FileToReplace(inEffect))
}

// whereChanged returns the words, after a space, that say where `weft policy set` takes effect, or "" for this host.
func (r Request) whereChanged() string {
	if r.overlay {
		return " on all hosts"
	}
	return ""
}
