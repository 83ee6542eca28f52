package matrix

import (
	"slices"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/internal/swarm"
)

// bypassed reports whether traffic is between containers and the outside, and may pass docker_gwbridge instead of the
// policy. concerns selects the containers.
func (n Network) bypassed(from, to policy.Party, concerns func(Member) bool) bool {
	usesEngine := func(m Member) bool { return m.EngineEgress && concerns(m) }
	return from.Member != to.Member && (n.EngineEgress || slices.ContainsFunc(n.Members, usesEngine))
}

// hasGroupsOf reports whether a container is in all groups of one of the parties that are containers.
func (m Member) hasGroupsOf(parties ...policy.Party) bool {
	lacks := func(group string) bool { return !slices.Contains(m.Groups, group) }
	return slices.ContainsFunc(parties, func(p policy.Party) bool { return p.Member && !slices.ContainsFunc(p.Groups, lacks) })
}

// ends returns the words of a query for the end on the side's network and for the other end.
func (s side) ends(q Question) (inside, outside string) {
	if s.from.Member {
		return q.From, q.To
	}
	return q.To, q.From
}

// bypassed reports whether the traffic of a query may pass docker_gwbridge instead of the side's policy.
func (s side) bypassed(q Question) bool {
	inside, outside := s.ends(q)
	if s.network.member(outside).IsHost { // The address of weft expose is on the network's own bridge.
		return false
	}
	isNamed := func(m Member) bool { return m.Matches(inside) }
	if slices.ContainsFunc(s.network.Members, isNamed) {
		return s.network.bypassed(s.from, s.to, isNamed)
	}
	return s.network.bypassed(s.from, s.to, func(m Member) bool { return m.hasGroupsOf(s.from, s.to) })
}

// exceptions returns what to add to a refusal of traffic between the outside and a container of an overlay, if other
// paths may be open. Each host has its own option egress, which it does not advertise. And Docker connects the tasks
// of a service with published ports to its own network ingress, and gives them a default route if they have none.
func (s side) exceptions(p policy.Policy, q Question) (text string) {
	if s.from.Member == s.to.Member || s.network.VNI == 0 {
		return ""
	}
	inside, _ := s.ends(q)
	if host := s.network.member(inside).Host; host != "" {
		text += ", unless host " + host + " has egress=engine"
	}
	if s.network.HasIngressPorts() && (s.to.Member || p.ClosesDNS(s.from.Groups)) {
		text += ", unless its service has ports on Docker's ingress network"
	}
	return text
}

// HasIngressPorts reports whether the network's containers can have ports of Docker's ingress network, which bypass
// the policy.
func (n Network) HasIngressPorts() bool { return n.VNI != 0 && swarm.IsNetwork(n.ID) }

// engineEgressVerdict returns the verdict of side s, one of all, about traffic that bypasses its policy.
func engineEgressVerdict(s side, all []side, q Question) policy.Decision {
	const bypass = "egress=engine, which bypasses the policy"
	betweenNetworks := slices.ContainsFunc(all, func(o side) bool { return o.from.Member != s.from.Member })
	isolated := betweenNetworks || s.to.Member && s.from.Addr.IsValid() && q.Proto == policy.ICMP
	switch {
	case isolated && s.network.Tenant != "":
		return policy.Decision{By: "the isolation of tenant " + s.network.Tenant + ", except through published ports"}
	case s.to.Member && !s.from.Host:
		return policy.Decision{Allowed: true, By: bypass + ", if the port is published"}
	}
	return policy.Decision{Allowed: true, By: bypass}
}
