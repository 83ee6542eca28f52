package matrix

import (
	"slices"

	"github.com/weftnet/weft/driver/policy"
)

// bypassed reports whether traffic is between a tenant and the outside, and passes docker_gwbridge, not the policy.
func (n Network) bypassed(from, to policy.Party) bool {
	return n.Tenant != "" && n.EngineEgress && from.Member != to.Member
}

// engineEgressVerdict returns the verdict of side s, one of all, about traffic that bypasses its policy.
func engineEgressVerdict(s side, all []side, q Question) policy.Decision {
	const bypass = "egress=engine, which bypasses the policy"
	betweenNetworks := slices.ContainsFunc(all, func(o side) bool { return o.from.Member != s.from.Member })
	switch {
	case betweenNetworks, s.to.Member && s.from.Addr.IsValid() && q.Proto == policy.ICMP:
		return policy.Decision{By: "the isolation of tenant " + s.network.Tenant + ", except through published ports"}
	case s.to.Member && !s.from.Host:
		return policy.Decision{Allowed: true, By: bypass + ", if the port is published"}
	}
	return policy.Decision{Allowed: true, By: bypass}
}
