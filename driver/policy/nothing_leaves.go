package policy

import (
	"net/netip"
	"slices"
)

// LetsNothingLeave reports whether no container may open a connection to this host or to an outside address. Its DNS
// queries must then not leave either. Only deny rules for all containers and all ports count as closing a destination.
func (p Policy) LetsNothingLeave() bool {
	destinations := []Party{{Host: true}, {Addr: netip.MustParseAddr("10.0.0.1")}, internetSamples[0]}
	return !slices.ContainsFunc(destinations, p.mayReachKindOf)
}

// mayReachKindOf reports whether a container may reach some destination of the same kind: this host, a private address
// or a public one.
func (p Policy) mayReachKindOf(destination Party) bool {
	coversKind := func(x Peer) bool { return x.Kind != KindNet && x.covers(destination) }
	closesKind := func(r Rule) bool {
		return len(r.Ports) == 0 && slices.ContainsFunc(r.From, Peer.hasAllMembers) && slices.ContainsFunc(r.To, coversKind)
	}
	mayBeOfKind := func(x Peer) bool { return coversKind(x) || x.Kind == KindNet && !destination.Host }
	opensKind := func(r Rule) bool {
		return slices.ContainsFunc(r.From, Peer.hasMembers) && slices.ContainsFunc(r.To, mayBeOfKind)
	}
	if slices.ContainsFunc(p.Deny, closesKind) {
		return false
	}
	return p.Leaving().covers(destination) || slices.ContainsFunc(p.Allow, opensKind)
}

// hasAllMembers reports whether the Peer matches every container of the network.
func (p Peer) hasAllMembers() bool { return p.covers(anyMember) }

// MayAdmitOutside reports whether the policy may let this host or an outside address connect to a container with these
// groups. It ignores deny rules.
func (p Policy) MayAdmitOutside(groups []string) bool {
	isOutside := func(x Peer) bool { return !x.inside() }
	fromOutside := func(r Rule) bool { return slices.ContainsFunc(r.From, isOutside) }
	return !p.Closed || slices.ContainsFunc(concerning(p.Allow, Party{Member: true, Groups: groups}, Rule.receivers), fromOutside)
}
