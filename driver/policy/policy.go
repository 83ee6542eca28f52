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
	// Deny rules take precedence over Allow rules.
	Allow  []Rule `json:",omitempty"`
	Deny   []Rule `json:",omitempty"`
	Egress Egress `json:",omitempty"`
	// OnLink has the host's public on-link prefixes, and is never stored; see [Policy.WithOnLink].
	OnLink []netip.Prefix `json:"-"`
}

// Egress selects the destinations outside the network that are allowed without a rule.
type Egress string

// These are the values of Egress. "" means EgressAny, or EgressNone if an Allow rule leads out of the network.
const (
	EgressAny      Egress = "any"
	EgressInternet Egress = "internet" // EgressInternet allows public addresses
	EgressLAN      Egress = "lan"      // EgressLAN allows private addresses and this host
	EgressNone     Egress = "none"
)

// Rule is one line of a policy: FROM[,FROM] -> TO[,TO] [PORTS]. Its JSON form is that text.
type Rule struct {
	From, To []Peer
	Ports    []Ports // the ports that the rule covers; nil matches all packets
}

// Peer is one side of a rule. Peers compare with ==.
type Peer struct {
	Kind  Kind
	Group string       // the group's name, if Kind is KindGroup
	Net   netip.Prefix // the subnet, if Kind is KindNet
	Range string       // the address range, as the user typed it, that Net is a part of; usually ""

	unadvertised bool // Net matches no container of another host; see [Policy.ForRouted]
}

// Kind is the kind of a Peer.
type Kind uint8

// These are the kinds of Peer.
const (
	KindGroup    Kind = iota // a name such as "web" matches the containers of that group
	KindMembers              // "*" matches any container of the network
	KindAny                  // "any" matches every source or destination
	KindHost                 // "host" matches this host
	KindInternet             // "internet" matches public addresses
	KindLAN                  // "lan" matches private addresses and this host
	KindNet                  // "10.0.0.0/8" or "lan 10.0.0.0/8" matches a subnet, except this host's and the network's addresses
)

// Ports is a range of ports of one protocol. For a protocol without ports, the range is 0 to 65535.
type Ports struct {
	Proto       datapath.Proto // ICMP stands for ICMPv6 too
	First, Last uint16
}

// These are the protocols that rules support in addition to those of package datapath.
const (
	ICMP   datapath.Proto = 1
	ICMPv6 datapath.Proto = 58
)

// Party is one end of a connection. Exactly one of Member, Host and Addr is set, except that a container on another
// host of a routed network has an Addr too.
type Party struct {
	// Member is set for a container of the network. Groups are the container's groups, if it has any.
	Member bool
	Groups []string
	Host   bool       // Host is set if the party is this host
	Addr   netip.Addr // the address of a party that is neither this host nor a container of the network

	countsAsLAN bool // Addr matches lan although it is public; see [Policy.WithOnLink]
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

// LimitsIngress reports whether the policy may block traffic to the network's containers.
func (p Policy) LimitsIngress() bool {
	return p.Closed || slices.ContainsFunc(p.Deny, Rule.leadsIn)
}

// LimitsEgress reports whether the policy blocks any traffic that leaves the network.
func (p Policy) LimitsEgress() bool {
	return p.Leaving() != EgressAny || slices.ContainsFunc(p.Deny, Rule.leadsOut)
}

// leadsOut reports whether the rule covers traffic that leaves the network.
func (r Rule) leadsOut() bool {
	return slices.ContainsFunc(r.From, Peer.hasMembers) && slices.ContainsFunc(r.To, func(p Peer) bool { return !p.inside() })
}

// leadsIn reports whether the rule covers traffic to containers of the network.
func (r Rule) leadsIn() bool { return slices.ContainsFunc(r.To, Peer.hasMembers) }

// concernsNetwork reports whether a side of the rule has containers of the network.
func (r Rule) concernsNetwork() bool {
	return slices.ContainsFunc(r.From, Peer.hasMembers) || slices.ContainsFunc(r.To, Peer.hasMembers)
}

// inside reports whether the Peer matches only containers of the network.
func (p Peer) inside() bool { return p.Kind == KindGroup || p.Kind == KindMembers }

// hasMembers reports whether the Peer matches any containers of the network.
func (p Peer) hasMembers() bool { return p.inside() || p.Kind == KindAny }

// Decide returns whether a packet that starts a connection may pass. Replies pass too. port is the destination port, or
// 0 if the protocol has none.
func (p Policy) Decide(from, to Party, proto datapath.Proto, port uint16) Decision {
	decision := p.decideOnce(from, to, proto, port)
	if !decision.Allowed || !p.isOnLink(from) && !p.isOnLink(to) {
		return decision
	}
	if asLAN := p.decideOnce(p.asLAN(from), p.asLAN(to), proto, port); !asLAN.Allowed {
		asLAN.By += ", because this host's on-link IPv6 prefixes count as lan too"
		return asLAN
	}
	return decision
}

// decideOnce is Decide without the second verdict for on-link addresses.
func (p Policy) decideOnce(from, to Party, proto datapath.Proto, port uint16) Decision {
	if !from.Member && !to.Member {
		return Decision{true, "neither end is on this network"}
	}
	deniedFrom, deniedTo := p.forDeny(from), p.forDeny(to)
	for _, r := range p.Deny {
		if r.covers(deniedFrom, deniedTo, proto, port) {
			return Decision{false, "deny " + r.String() + r.origin()}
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
	return r.matchesParties(from, to) && (len(r.Ports) == 0 || slices.ContainsFunc(r.Ports, func(x Ports) bool { return x.cover(proto, port) }))
}

// matchesParties reports whether the rule covers packets from one party to another, ignoring ports.
func (r Rule) matchesParties(from, to Party) bool {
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
		return !x.Member && x.Addr.IsValid() && !x.private()
	case KindLAN:
		return x.Host || !x.Member && x.Addr.IsValid() && x.private()
	case KindNet:
		if p.unadvertised && x.Member {
			return false
		}
		return x.Addr.IsValid() && (p.Net.Contains(x.Addr.Unmap()) || p.Net.Contains(Behind(x.Addr)))
	}
	return false
}

// Groups returns the groups that the rules name, sorted.
func (p Policy) Groups() []string {
	var names []string
	for _, x := range p.peers(KindGroup) {
		names = append(names, x.Group)
	}
	slices.Sort(names)
	return names
}

// Subnets returns the subnets that the rules name, sorted.
func (p Policy) Subnets() (list []netip.Prefix) {
	for _, x := range p.peers(KindNet) {
		list = append(list, x.Net)
	}
	slices.SortFunc(list, netip.Prefix.Compare)
	return slices.Compact(list)
}

// peers returns the Peers of the given kinds from the sources and destinations of all rules, each once.
func (p Policy) peers(kinds ...Kind) (list []Peer) {
	seen := map[Peer]bool{}
	for _, r := range slices.Concat(p.Allow, p.Deny) {
		for _, side := range [][]Peer{r.From, r.To} {
			for _, x := range side {
				if slices.Contains(kinds, x.Kind) && !seen[x] {
					seen[x] = true
					list = append(list, x)
				}
			}
		}
	}
	return list
}
