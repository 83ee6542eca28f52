package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/weftnet/weft/cmd/weft/internal/daemon"
	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/terminal"
)

// policyForget implements `weft policy forget`.
func (p program) policyForget(find func() (string, error)) *cobra.Command {
	c := &cobra.Command{
		Use: "forget NETWORK", Short: "Return a network to the policy of its options, or delete a stored policy", Args: argCount(1, 1),
		Long: `Delete the policy that a network has from weft policy set.

A running network returns to the policy of its options at once; an overlay does so on all hosts. The command first lists
the paths that this opens, and asks. A network with policy_name has no other policy, and is refused.

If the network is removed, the command deletes this host's copy, and prints it.`,
		Example: "  weft policy forget shop_default",
	}
	yes := c.Flags().BoolP("yes", "y", false, "change a running network without asking")
	c.RunE = func(c *cobra.Command, words []string) error { return p.forgetPolicy(c.Context(), find, words[0], *yes) }
	return c
}

func (p program) forgetPolicy(ctx context.Context, find func() (string, error), word string, yes bool) error {
	if word == "" {
		return usageErrorf("NETWORK is empty; give the name of a network, or of a stored policy")
	}
	target, err := p.findPolicy(ctx, find, word, false)
	if err != nil {
		return err
	}
	list, err := p.storedPolicies(ctx, find, daemon.StoredPolicyRequest{})
	if err != nil {
		return err
	}
	waits := slices.ContainsFunc(list, func(s status.StoredPolicy) bool {
		return s.Name == word && s.Waits && target.network != nil && s.Network != target.network.ID
	})
	if waits || target.network == nil || target.network.Set.IsZero() && target.network.VNI == 0 {
		return p.deleteStoredPolicy(ctx, find, list, word, target.network != nil)
	}
	n := *target.network
	e, err := p.queryNetworks(ctx)
	if err != nil {
		return fmt.Errorf("network %s: only Docker has its options: %w", n.Title(), err)
	}
	at := slices.IndexFunc(e.Networks, func(o engine.Network) bool { return o.ID == n.ID })
	switch {
	case at < 0: // The plugin has missed the network's removal.
		return p.deleteStoredPolicy(ctx, find, list, word, false)
	case n.PolicyName != "":
		return fmt.Errorf("network %s: has policy_name=%s, and no other policy to return to; to change its rules, run `%sweft policy set %[1]s FILE`",
			n.Title(), n.PolicyName, p.sudo())
	}
	ofOptions, err := record.PolicyOfExisting(e.Networks[at].Options)
	if err != nil {
		return fmt.Errorf("network %s: %w", n.Title(), err)
	}
	// After this command on another host, an overlay has the policy of that host's options.
	if inEffect, _ := policy.Parse(n.Policy); n.Set.IsZero() && inEffect.Equal(ofOptions) {
		return p.deleteStoredPolicy(ctx, find, list, word, true)
	}
	return p.releasePolicy(ctx, find, n, ofOptions, yes)
}

// releasePolicy returns a running network to the policy of its options.
func (p program) releasePolicy(ctx context.Context, find func() (string, error), n matrix.Network, ofOptions policy.Policy, yes bool) error {
	if err := p.checkPeersNamePolicies(ctx, find, n.Title(), n.VNI); err != nil {
		return err
	}
	if err := p.printOpenings(n, ofOptions); err != nil {
		return err
	}
	paths, err := p.policyPaths(ctx, find)
	if err != nil {
		return err
	}
	if _, err := fmt.Fprint(terminal.Writer{Writer: p.out}, openedPortsNote(paths, n, ofOptions)); err != nil {
		return err
	}
	if !yes {
		if err := p.confirmAction(ctx, "Return to that policy?", "return to that policy"); err != nil {
			return err
		}
	}
	ctx = context.WithoutCancel(ctx) // An interrupt must not hide that the policy has changed.
	req := daemon.StoredPolicyRequest{Action: daemon.ReleasePolicy, Network: n.ID, Policy: ofOptions.String()}
	if _, err := p.storedPolicies(ctx, find, req); err != nil {
		return err
	}
	before, _ := policy.Parse(n.Policy) // The plugin has already parsed the policy.
	change := policyChange{network: n, before: before, after: ofOptions}
	_, err = fmt.Fprintf(terminal.Writer{Writer: p.out}, "network %s: its options decide again\n%s%s",
		n.Title(), change.changedLines(mostChangedLines), change.restartNotes(n, p.statusAfterChange(ctx, find)))
	return err
}

// printOpenings lists the paths that the policy of a network's options would open.
func (p program) printOpenings(n matrix.Network, ofOptions policy.Policy) error {
	openings, err := n.Openings(ofOptions)
	if err != nil {
		return err
	}
	where, effect := "", "opens no path"
	if n.VNI != 0 && !n.Set.IsZero() { // Otherwise, the other hosts have returned to options already.
		where = " on all hosts"
	}
	if len(openings) > 0 {
		effect = "opens these paths:"
	}
	_, err = fmt.Fprintf(terminal.Writer{Writer: p.out}, "network %s: the policy of its options would apply%s, which %s\n", n.Title(), where, effect)
	if err != nil || len(openings) == 0 {
		return err
	}
	rows := [][]string{{"FROM", "TO", "MAY SEND NOW", "AFTERWARDS"}}
	for _, o := range openings {
		rows = append(rows, []string{o.From, o.To, o.Now, o.Then})
	}
	return p.printTable(rows)
}

// deleteStoredPolicy deletes the policy with a name, or that of the removed network with that short ID. isNetwork is set if
// a network has the name.
func (p program) deleteStoredPolicy(ctx context.Context, find func() (string, error), list []status.StoredPolicy, word string, isNetwork bool) error {
	out := terminal.Writer{Writer: p.out}
	at := slices.IndexFunc(list, func(s status.StoredPolicy) bool { return s.Name == word || terminal.Short(s.Network) == word })
	if at < 0 {
		_, err := fmt.Fprintln(out, nothingToForget(word, isNetwork, list))
		return err
	}
	stored := list[at]
	req := daemon.StoredPolicyRequest{Action: daemon.ForgetPolicy, Name: stored.Name}
	if _, err := p.storedPolicies(context.WithoutCancel(ctx), find, req); err != nil { // An interrupt must not hide the deletion.
		return err
	}
	_, err := fmt.Fprintf(out, "policy %s: deleted on this host; it was:\n%s", stored.Name, stored.Policy)
	return err
}

func nothingToForget(word string, isNetwork bool, stored []status.StoredPolicy) string {
	text := fmt.Sprintf("this host has no stored policy %q, so nothing was changed", record.Clip(word))
	if isNetwork {
		text = fmt.Sprintf("network %s: has the policy of its options already", word)
	}
	var waiting []string
	for _, s := range stored {
		if s.Waits {
			waiting = append(waiting, s.Name)
		}
	}
	if len(waiting) > 0 {
		text += "; these policies wait: " + strings.Join(waiting, ", ")
	}
	return text
}
