package upgradenotes

import (
	"fmt"

	"github.com/weftnet/weft/driver/policy"
)

// findMistakenGroups names the networks whose rules have a group such as wan, or the name of a site.
func findMistakenGroups(f Facts) (notes []string) {
	for _, n := range f.Networks {
		var typed policy.Policy
		typed.Allow, _ = policy.ParseRules(n.Options["allow"]) // An absent option yields no rules.
		typed.Deny, _ = policy.ParseRules(n.Options["deny"])
		if err := typed.CheckGroupNames(); err != nil {
			notes = append(notes, fmt.Sprintf("%s keeps running, but Compose and docker network create refuse its options from now on. "+
				"Correct this rule where you create the network, and with `weft policy set NETWORK FILE`: %v", subject(n), err))
		}
	}
	return notes
}
