package savedports

import (
	"context"
	"maps"
	"time"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
)

// A policy of `weft policy set` does not always return to its network's successor: see package savedpolicy. A
// [record.RemovedNetworkPorts] without a container name and ports has the policy's text, so that the status can warn of
// that.

// LostPolicyTime is how long the status warns of a lost policy.
const LostPolicyTime = 30 * 24 * time.Hour

// policyText returns the same text for a policy whether or not it names its default egress_policy.
func policyText(p policy.Policy) string {
	p.Egress = p.Leaving()
	return p.String()
}

// policyByCommand returns the text of the policy that `weft policy set` gave a network, unless it allows everything.
func policyByCommand(n Network) string {
	if n.PolicySet == 0 || n.Options.Policy.Zero() {
		return ""
	}
	return policyText(n.Options.Policy)
}

// policyMissing reports whether a removed network had a policy from `weft policy set`, and n has neither the same
// policy in its options nor any from that command.
func policyMissing(k record.RemovedNetworkPorts, n Network) bool {
	return k.Policy != "" && n.PolicySet == 0 && policyText(n.Options.Policy) != k.Policy
}

// precedes reports whether a record holds only a policy, and n was created later with the same parent and subnet.
func precedes(k record.RemovedNetworkPorts, n Network) bool {
	return len(k.Ports) == 0 && samePlace(k, n) && !n.Created.Before(k.Removed)
}

// savePolicy saves the policy in own, the record of a network that is being removed. It deletes the earlier policies
// that the network had got back or replaced.
func (s *state) savePolicy(n Network, own record.RemovedNetworkPorts) {
	name := s.networkNames[n.ID]
	settled := map[string]bool{name: n.PolicySet != 0} // by network name
	for key, k := range s.removed {
		owner := s.removedName(key)
		otherProject := name != "" && owner != "" && owner != name
		if precedes(k, n) && !policyMissing(k, n) && !otherProject {
			settled[owner] = true
			delete(s.removed, key)
		}
	}
	if own.Policy == "" { // No newer record hides the policies that these names had on other subnets.
		maps.DeleteFunc(s.removed, func(key string, k record.RemovedNetworkPorts) bool {
			owner := s.removedName(key)
			return len(k.Ports) == 0 && owner != "" && settled[owner]
		})
		return
	}
	own.Expires = own.Removed.Add(LostPolicyTime)
	s.removed[removedKey(n, "")] = own
}

// LostPolicy returns the policy of the last removed network with the parent and subnet of n, if n lacks that policy.
// name is that network's name, if it is known.
func (t *Table) LostPolicy(n Network) (text, name string) {
	s := t.state.Load()
	var last record.RemovedNetworkPorts
	for key, k := range s.removed {
		if precedes(k, n) && t.now().Before(k.Expires) && k.Removed.After(last.Removed) {
			last = k
			name = s.removedName(key)
		}
	}
	if !policyMissing(last, n) {
		return "", ""
	}
	return last.Policy, name
}

// ForgetPolicy ends the warning about the policy of a removed network, given its name or its short ID. It reports whether
// there was one. The network's ports keep their limits.
func (t *Table) ForgetPolicy(ctx context.Context, word string, existing Networks) (found bool, err error) {
	err = t.update(ctx, func(s *state) {
		for key, k := range s.removed {
			if len(k.Ports) == 0 && (word == s.removedName(key) || word == record.Short(networkOfKey(key))) {
				delete(s.removed, key)
				found = true
			}
		}
		s.pruneNetworkNames(existing)
	})
	return found, err
}
