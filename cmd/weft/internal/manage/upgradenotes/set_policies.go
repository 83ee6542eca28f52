package upgradenotes

import (
	"fmt"
	"slices"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/remedy"
	"github.com/weftnet/weft/internal/terminal"
)

// findPoliciesWithoutName names the networks whose policy of `weft policy set` no longer returns by itself once they are
// removed.
func findPoliciesWithoutName(f Facts) (notes []string) {
	for _, p := range f.Policies {
		n, found := f.network(p.ID)
		if !found || p.Set.IsZero() || p.PolicyName != "" || n.Scope == "swarm" {
			continue
		}
		byCommand, err := policy.Parse(p.Policy)
		ofOptions, _ := record.PolicyOfExisting(n.Options) // The plugin has accepted them.
		if err != nil || byCommand.Zero() || byCommand.Equal(ofOptions) {
			continue
		}
		ofCompose := n.Labels.ComposeProject != ""
		effect := "it no longer gets that policy back"
		if ofCompose || n.Options[record.OptionVNI] != "" {
			effect = "its containers do not start without that policy"
		}
		notes = append(notes, fmt.Sprintf("%s keeps its policy of `weft policy set`. But once the network is removed and created again, %s. "+
			"After you have upgraded all its hosts, %s", subject(n), effect, remedy.NamePolicy(n.Name, n.Name, ofCompose)))
	}
	return notes
}

// findSavedPolicies names the removed networks whose policy would have returned with them.
func findSavedPolicies(f Facts) (notes []string) {
	for _, p := range f.Status.RemovedPolicies {
		hasReturned := func(id string) bool {
			n, _ := f.network(id)
			return n.Name == p.Name
		}
		if !isConverted(p) && terminal.IsShellSafe(p.Name) && !slices.ContainsFunc(p.InEffectOn, hasReturned) {
			notes = append(notes, fmt.Sprintf("the removed network %s has left a policy of `weft policy set`, which no longer returns by itself, "+
				"so its next `docker compose up` stops. After the upgrade, and within 30 days: %s", p.Name, remedy.KeepOrDropPolicy(p.Name)))
		}
	}
	return notes
}

// isConverted reports whether the installed plugin already lets the policy wait.
func isConverted(p status.RemovedPolicy) bool { return !p.Expires.IsZero() }
