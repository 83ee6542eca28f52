package matrix

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/weftnet/weft/driver/policy"
)

// OtherPolicy is the policy of some other hosts of an overlay.
type OtherPolicy struct {
	Hosts  []string `json:"hosts"`
	Policy string   `json:"policy"`
}

// HostsWithOtherPolicy returns the names of the hosts that do not apply this host's policy, sorted.
func (n Network) HostsWithOtherPolicy() (hosts []string) {
	for _, other := range n.OtherPolicies {
		hosts = append(hosts, other.Hosts...)
	}
	slices.Sort(hosts)
	return hosts
}

// policyOn returns the policy that a host applies. The name of this host is "".
func (n Network) policyOn(host string) (policy.Policy, error) {
	text := n.Policy
	for _, other := range n.OtherPolicies {
		if slices.Contains(other.Hosts, host) {
			text = other.Policy
		}
	}
	p, err := policy.Parse(text)
	if err != nil {
		return p, fmt.Errorf("the policy of network %s: %w", n.Title(), err)
	}
	return p, nil
}

// decideOnHosts returns the verdict of the hosts that have the containers of a query, and the policy that gave it. The
// server's host checks the request, and the client's host checks the reply.
func (s side) decideOnHosts(q Question) (d policy.Decision, p policy.Policy, err error) {
	var hosts []string
	if s.to.Member {
		hosts = append(hosts, s.network.member(q.To).Host)
	}
	if s.from.Member {
		hosts = append(hosts, s.network.member(q.From).Host)
	}
	for _, host := range slices.Compact(hosts) {
		if p, err = s.network.policyOn(host); err != nil {
			return d, p, err
		}
		d = s.decide(p, q)
		if d.Allowed {
			continue
		}
		if len(s.network.OtherPolicies) > 0 {
			d.By += " on " + cmp.Or(host, "this host")
		}
		break
	}
	return d, p, nil
}
