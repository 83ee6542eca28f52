package hoststatus

import (
	"slices"
	"time"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/remedy"
)

// MatchLostPolicies assigns the waiting policies to the networks that have their names, and lack them. names has Docker's
// networks by ID.
func (d *Host) MatchLostPolicies(names map[string]string) {
	d.Networks = slices.Clone(d.Networks) // Copies of a Host share its lists.
	for i, n := range d.Networks {
		for _, p := range d.RemovedPolicies {
			if p.Name == names[n.ID] && !n.PolicyByCommand && !slices.Contains(p.InEffectOn, n.ID) {
				d.Networks[i].LostPolicy, d.Networks[i].LostPolicyOf = p.Policy, p.Name
			}
		}
	}
}

// policyFindings returns a finding for each policy that overrides a Compose file's, and for each that waits.
func (d Host) policyFindings() (list []health.Finding) {
	for _, n := range d.Networks {
		if n.PolicyOverridesCompose {
			f := health.PolicyOverridden.Of("network "+Title(n), "").About(n.ID)
			list = append(list, f.Doing("to keep the policy, %s; to return to the file, which may open paths, run `weft policy forget %s`",
				remedy.NamePolicy(Title(n), n.PolicyStoredAs, true), n.PolicyStoredAs))
		}
	}
	for _, p := range d.RemovedPolicies {
		if f, concernsUser := d.waitingPolicy(p); concernsUser {
			list = append(list, f)
		}
	}
	return list
}

// waitingPolicy returns the finding for the policy of a removed network. One that refuses nobody counts only once a
// network has taken its place.
func (d Host) waitingPolicy(p status.RemovedPolicy) (f health.Finding, concernsUser bool) {
	f = health.PolicyLost.Of("network "+p.Name, "it is kept until %s", p.Expires.UTC().Format(time.DateOnly)).About(p.Name)
	at := slices.IndexFunc(d.Networks, func(n status.Network) bool { return n.LostPolicyOf == p.Name })
	if at >= 0 {
		f = f.About(d.Networks[at].ID)
	}
	if !p.RefusesContainers {
		f.Follows = "only the options of the new network decide what passes, and ports of `weft publish` stay closed"
	}
	closesPorts := slices.ContainsFunc(d.RemovedNetworkPorts, func(k status.RemovedNetworkPorts) bool { return k.LostPolicyOf == p.Name && k.Network != "" })
	return f.Doing("%s", remedy.KeepOrDropPolicy(p.Name)), p.RefusesContainers || at >= 0 || closesPorts
}
