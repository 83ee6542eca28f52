package hoststatus

import (
	"slices"

	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/terminal"
)

// MatchLostPolicies assigns the policies of removed networks to the networks with the same names. The plugin can only
// match them by subnet, which another project may have taken. names has Docker's networks by ID.
func (d *Host) MatchLostPolicies(names map[string]string) {
	d.Networks = slices.Clone(d.Networks) // Copies of a Host share its lists.
	d.RemovedNetworkPorts = slices.Clone(d.RemovedNetworkPorts)
	for i, n := range d.Networks {
		if name := names[n.ID]; isComparable(name, n.ID, n.LostPolicyOf) {
			d.matchLostPolicy(&d.Networks[i], name)
		}
	}
	for i, k := range d.RemovedNetworkPorts {
		name := names[k.Network]
		if k.LostPolicyOf != "" && isComparable(name, k.Network, k.LostPolicyOf) && name != k.LostPolicyOf {
			d.RemovedNetworkPorts[i].Network = ""
		}
	}
}

// isComparable reports whether a network's name shows if it has replaced the owner of a lost policy. It does not if both
// names need quotes, because the network's ID then stands in for its name.
func isComparable(name, id, owner string) bool {
	return name != "" && (name != terminal.Short(id) || terminal.IsShellSafe(owner))
}

func (d *Host) matchLostPolicy(n *status.Network, name string) {
	at := slices.IndexFunc(d.RemovedPolicies, func(p status.RemovedPolicy) bool { return p.Name == name })
	if at < 0 && n.LostPolicyOf == "" {
		return // No name is recorded, so the match by subnet stays.
	}
	n.LostPolicy, n.LostPolicyOf = "", ""
	if at < 0 || n.PolicyByCommand || slices.Contains(d.RemovedPolicies[at].InEffectOn, n.ID) {
		return
	}
	n.Name = name
	n.LostPolicy, n.LostPolicyOf = d.RemovedPolicies[at].Policy, name
}
