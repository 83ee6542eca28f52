package matrix

import (
	"fmt"
	"slices"

	"github.com/weftnet/weft/driver/policy"
)

// Opening is a pair of parties between which another policy allows further traffic. Now and Then are as [Cell.May].
type Opening struct{ From, To, Now, Then string }

// Openings returns where a policy allows traffic that the network's present one refuses.
func (n Network) Openings(next policy.Policy) (list []Opening, err error) {
	present, err := policy.Parse(n.Policy)
	if err != nil {
		return nil, fmt.Errorf("the policy of the network: %w", err)
	}
	present, next = present.WithOnLink(n.OnLink), next.WithOnLink(n.OnLink)
	all := n.parties(policy.Policy{Allow: slices.Concat(present.Allow, next.Allow), Deny: slices.Concat(present.Deny, next.Deny)})
	for _, from := range all {
		for _, to := range all {
			if opens(between(present, from.Party, to.Party), between(next, from.Party, to.Party), from.Party, to.Party) {
				now, then := allowedTraffic(present, from.Party, to.Party), allowedTraffic(next, from.Party, to.Party)
				list = append(list, Opening{From: from.name, To: to.name, Now: now, Then: then})
			}
		}
	}
	return list, nil
}

// opens reports whether next allows a connection that present refuses. It tries the ports at which a verdict can change.
func opens(present, next policy.Policy, from, to policy.Party) bool {
	samples := []policy.Ports{{Proto: otherProto}}
	for _, r := range slices.Concat(present.Allow, present.Deny, next.Allow, next.Deny) {
		for _, x := range r.Ports {
			samples = append(samples, x, policy.Ports{Proto: x.Proto, First: x.Last + 1})
		}
	}
	return slices.ContainsFunc(samples, func(x policy.Ports) bool {
		return next.Decide(from, to, x.Proto, x.First).Allowed && !present.Decide(from, to, x.Proto, x.First).Allowed
	})
}
