package policy

import (
	"net/netip"
	"slices"

	"github.com/weftnet/weft/internal/datapath"
)

// Policy defines which traffic may reach the containers of a network, and which may leave the network. The zero Policy
// allows everything.
type Policy struct {
	// Closed drops all traffic to containers that Allow does not permit, including traffic from each other and from
	// this host.
	Closed bool `json:",omitempty"`
	// Deny wins over Allow.
	Allow  []Rule `json:",omitempty"`
	Deny   []Rule `json:",omitempty"`
	Egress Egress `json:",omitempty"`
}

// Egress selects the destinations outside the network that are allowed without a rule.
type Egress string

// The values of Egress. "" is EgressAny, but EgressNone if a rule of Allow leads out of the network.
const (
	EgressAny      Egress = "any"
	EgressInternet Egress = "internet" // public addresses
	EgressLAN      Egress = "lan"      // private addresses, and this host
	EgressNone     Egress = "none"
)

// Rule is one line of a policy: FROM[,FROM] -> TO[,TO] [PORTS]. In JSON, it is its text.
type Rule struct {
	From, To []Peer
	Ports    []Ports // nil: all packets
}

// Peer is one side of a rule. Peers compare with ==.
type Peer struct {
	Kind  Kind
	Group string       // of KindGroup
	Net   netip.Prefix // of KindNet
}

// Kind is the kind of a Peer.
type Kind uint8

// The kinds, as users write them.
const (
	KindGroup    Kind = iota // web: the containers of a group
	KindMembers              // *: any container of the network
	KindAny                  // any: everybody
	KindHost                 // host: this host
	KindInternet             // internet: public addresses
	KindLAN                  // lan: private addresses, and this host
	KindNet                  // 10.0.0.0/8, or lan 10.0.0.0/8: addresses that are neither this host's nor the network's
)

// Ports are consecutive ports of one protocol. For protocols without ports, they are all.
type Ports struct {
	Proto       datapath.Proto // ICMP stands for ICMPv6 too
	First, Last uint16
}

// Protocols of rules, besides those of datapath.
const (
	ICMP   datapath.Proto = 1
	ICMPv6 datapath.Proto = 58
)

// Party is one end of a connection. Exactly one of its fields is set.
type Party struct {
	// Member is a container of the network; Groups are its groups, if it has any.
	Member bool
	Groups []string
	Host   bool       // this host
	Addr   netip.Addr // anybody else
}

// Decision is the verdict for one connection.
type Decision struct {
	Allowed bool
	// By names the reason: a rule as "allow web -> db tcp 5432", or an option as "policy=closed".
	By string
}

// Zero reports whether the policy restricts nothing.
func (p Policy) Zero() bool {
	return !p.Closed && len(p.Allow) == 0 && len(p.Deny) == 0 && (p.Egress == "" || p.Egress == EgressAny)
}

// Leaving returns the effective Egress of the policy. It is never "".
func (p Policy) Leaving() Egress {
	switch {
	case p.Egress != "":
		return p.Egress
	case slices.ContainsFunc(p.Allow, Rule.leadsOut):
		return EgressNone
	}
	return EgressAny
}

// LimitsEgress reports whether the policy blocks any traffic that leaves the network.
func (p Policy) LimitsEgress() bool {
	return p.Leaving() != EgressAny || slices.ContainsFunc(p.Deny, Rule.leadsOut)
}

// leadsOut reports whether the rule covers traffic that leaves the network.
func (r Rule) leadsOut() bool {
	return slices.ContainsFunc(r.From, Peer.hasMembers) && slices.ContainsFunc(r.To, func(p Peer) bool { return !p.inside() })
}

// leadsIn reports whether the rule allows something into containers of the network.
func (r Rule) leadsIn() bool { return slices.ContainsFunc(r.To, Peer.hasMembers) }

// inside reports whether the Peer is only containers of the network.
func (p Peer) inside() bool { return p.Kind == KindGroup || p.Kind == KindMembers }

// hasMembers reports whether the Peer has containers of the network.
func (p Peer) hasMembers() bool { return p.inside() || p.Kind == KindAny }

// Decide returns whether a packet that starts a connection may pass. Replies pass too. port is the destination port, or
// 0 if the protocol has none.
func (p Policy) Decide(from, to Party, proto datapath.Proto, port uint16) Decision {
	if !from.Member && !to.Member {
		return Decision{true, "neither end is on this network"}
	}
	for _, r := range p.Deny {
		if r.covers(from, to, proto, port) {
			return Decision{false, "deny " + r.String()}
		}
	}
	for _, r := range p.Allow {
		if r.covers(from, to, proto, port) {
			return Decision{true, "allow " + r.String()}
		}
	}
	if to.Member {
		if p.Closed {
			return Decision{false, "policy=closed"}
		}
		return Decision{true, "policy=open"}
	}
	e := p.Leaving()
	return Decision{e.covers(to), "egress_policy=" + string(e)}
}

func (e Egress) covers(to Party) bool {
	switch e {
	case EgressInternet:
		return Peer{Kind: KindInternet}.covers(to)
	case EgressLAN:
		return Peer{Kind: KindLAN}.covers(to)
	case EgressNone:
		return false
	default:
		return true
	}
}

func (r Rule) covers(from, to Party, proto datapath.Proto, port uint16) bool {
	return r.about(from, to) && (len(r.Ports) == 0 || slices.ContainsFunc(r.Ports, func(x Ports) bool { return x.cover(proto, port) }))
}

// about reports whether the rule covers packets from one party to another, ignoring ports.
func (r Rule) about(from, to Party) bool {
	covered := func(p Party) func(Peer) bool { return func(x Peer) bool { return x.covers(p) } }
	return slices.ContainsFunc(r.From, covered(from)) && slices.ContainsFunc(r.To, covered(to))
}

func (x Ports) cover(proto datapath.Proto, port uint16) bool {
	if proto == ICMPv6 {
		proto = ICMP
	}
	return x.Proto == proto && x.First <= port && port <= x.Last
}

func (p Peer) covers(x Party) bool {
	switch p.Kind {
	case KindGroup:
		return x.Member && slices.Contains(x.Groups, p.Group)
	case KindMembers:
		return x.Member
	case KindAny:
		return true
	case KindHost:
		return x.Host
	case KindInternet:
		return x.Addr.IsValid() && !Private(x.Addr)
	case KindLAN:
		return x.Host || x.Addr.IsValid() && Private(x.Addr)
	case KindNet:
		return x.Addr.IsValid() && (p.Net.Contains(x.Addr.Unmap()) || p.Net.Contains(Behind(x.Addr)))
	}
	return false
}

// Groups returns the groups that the rules name, sorted.
func (p Policy) Groups() (list []string) {
	for _, x := range p.peers(KindGroup) {
		list = append(list, x.Group)
	}
	slices.Sort(list)
	return slices.Compact(list)
}

// Subnets returns the subnets that the rules name, sorted.
func (p Policy) Subnets() (list []netip.Prefix) {
	for _, x := range p.peers(KindNet) {
		list = append(list, x.Net)
	}
	slices.SortFunc(list, netip.Prefix.Compare)
	return slices.Compact(list)
}

// peers returns the peers of some kinds, from both sides of all rules.
func (p Policy) peers(kinds ...Kind) (list []Peer) {
	for _, r := range slices.Concat(p.Allow, p.Deny) {
		list = append(list, slices.Concat(r.From, r.To)...)
	}
	return slices.DeleteFunc(list, func(x Peer) bool { return !slices.Contains(kinds, x.Kind) })
}
