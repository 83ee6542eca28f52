package policy

import (
	"net/netip"
	"slices"

	"github.com/weftnet/weft/internal/datapath"
)

// LetsNothingLeave reports whether the policy closes the DNS queries of all containers.
func (p Policy) LetsNothingLeave() bool { return p.ClosesDNS(nil) }

// ClosesDNS reports whether the DNS queries of a container with these groups must not leave. That is so if this host, the
// LAN and the internet are each closed to all containers, or denied to this one at all ports. The mere lack of an allow
// rule that other groups have does not count.
func (p Policy) ClosesDNS(groups []string) bool {
	sender := p.forDeny(Party{Member: true, Groups: groups})
	destinations := []Party{{Host: true}, {Addr: netip.MustParseAddr("10.0.0.1")}, internetSamples[0]}
	return !slices.ContainsFunc(destinations, func(destination Party) bool { return p.mayReachKindOf(sender, destination) })
}

// LacksRuleOut reports whether nothing leaves without an allow rule, and a container with these groups has none.
func (p Policy) LacksRuleOut(groups []string) bool {
	own := concerning(p.Allow, Party{Member: true, Groups: groups}, Rule.senders)
	return p.Leaving() == EgressNone && !slices.ContainsFunc(own, Rule.leadsOut)
}

// RuleForDNS returns an allow rule with which the DNS queries of a container with these groups leave. There is none if deny
// rules close them.
func (p Policy) RuleForDNS(groups []string) (rule Rule, found bool) {
	for _, kind := range []Kind{KindLAN, KindInternet} {
		rule = DNSRule(kind)
		opened := p
		opened.Allow = append(slices.Clip(p.Allow), rule)
		if !opened.ClosesDNS(groups) {
			return rule, true
		}
	}
	return Rule{}, false
}

// DNSRule returns the rule `* -> KIND udp 53`.
func DNSRule(to Kind) Rule {
	return Rule{From: []Peer{{Kind: KindMembers}}, To: []Peer{{Kind: to}}, Ports: []Ports{{datapath.UDP, datapath.DNSPort, datapath.DNSPort}}}
}

// mayReachKindOf reports whether some container may reach a destination of the same kind, and the sender is not denied
// that. The kinds are this host, private addresses and public ones.
func (p Policy) mayReachKindOf(sender, destination Party) bool {
	coversKind := func(x Peer) bool { return x.Kind != KindNet && x.covers(destination) }
	closesKind := func(r Rule) bool { return len(r.Ports) == 0 && slices.ContainsFunc(r.To, coversKind) }
	mayBeOfKind := func(x Peer) bool { return coversKind(x) || x.Kind == KindNet && !destination.Host }
	opensKind := func(r Rule) bool {
		return slices.ContainsFunc(r.From, Peer.hasMembers) && slices.ContainsFunc(r.To, mayBeOfKind)
	}
	if slices.ContainsFunc(concerning(p.Deny, sender, Rule.senders), closesKind) {
		return false
	}
	return p.Leaving().covers(destination) || slices.ContainsFunc(p.Allow, opensKind)
}

// MayAdmitOutside reports whether the policy may let this host or an outside address connect to a container with these
// groups. It ignores deny rules.
func (p Policy) MayAdmitOutside(groups []string) bool {
	return !p.Closed || len(fromOutside(p.Allow, Party{Member: true, Groups: groups})) > 0
}

// fromOutside returns the rules that cover connections from this host or from outside addresses to a container.
func fromOutside(rules []Rule, server Party) []Rule {
	return slices.DeleteFunc(concerning(rules, server, Rule.receivers), func(r Rule) bool { return !r.comesFromOutside() })
}
