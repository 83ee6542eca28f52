package policy

import "slices"

// ClosedLimit is the entry of [Policy.OutsideLimits] for a closed policy.
const ClosedLimit = "policy=closed"

// OpenToOutside is the allow rule with which a closed policy concerns only traffic between containers.
const OpenToOutside = "lan,internet -> *"

// OutsideLimits returns the options and rules that limit traffic between the containers and the host or outside
// addresses, as users write them.
func (p Policy) OutsideLimits() (limits []string) {
	if leaving := p.Leaving(); leaving != EgressAny {
		limits = append(limits, "egress_policy="+string(leaving))
	}
	for _, r := range p.Deny {
		if r.leadsOut() || r.comesFromOutside() {
			limits = append(limits, "deny "+r.String())
		}
	}
	admitsOutside := p.admitsAllFrom(KindLAN) && p.admitsAllFrom(KindInternet)
	if p.Closed && !admitsOutside {
		limits = append(limits, ClosedLimit)
	}
	return limits
}

// comesFromOutside reports whether the rule covers traffic that enters the network.
func (r Rule) comesFromOutside() bool {
	return r.leadsIn() && slices.ContainsFunc(r.From, func(p Peer) bool { return !p.inside() })
}

// admitsAllFrom reports whether an allow rule lets a kind of sender reach all ports of all containers.
func (p Policy) admitsAllFrom(sender Kind) bool {
	covers := func(side []Peer, kind Kind) bool {
		return slices.ContainsFunc(side, func(x Peer) bool { return x.Kind == kind || x.Kind == KindAny })
	}
	return slices.ContainsFunc(p.Allow, func(r Rule) bool {
		return len(r.Ports) == 0 && covers(r.From, sender) && covers(r.To, KindMembers)
	})
}
