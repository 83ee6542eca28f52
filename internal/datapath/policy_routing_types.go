package datapath

import (
	"fmt"
	"net/netip"
)

// Rule makes the host route packets that arrive on Link by Table alone, in both IP families: if the table has no route,
// the destination is unreachable. Packets for the host itself, and those with AcceptMark, are exempt. The rule comes
// before those of other programs, and applies to any link of that name, even if it is created later.
//
// Without Link, the rule applies to packets from anywhere, and the search goes on if the table has no route. Such a
// rule comes after those with a Link.
type Rule struct {
	Link  string
	Table uint32
	// FallsThrough lets the search go on with the host's other rules if the table has no route, or one with Throw.
	FallsThrough bool
	// From, unless zero, limits a rule with FallsThrough to packets from this address, and so to one IP family.
	From netip.Addr
	// Idle makes a rule that routes nothing. It only tells Owned that Table, which other programs may use too, has
	// routes of weft's.
	Idle bool
	// PortsOnly makes a rule without Link apply only to packets with PortTag, and to IPv4 packets from HostLinkNet.
	PortsOnly bool
	// Altered is set only by Owned: a part of the rule is missing, or another program's rule comes before it.
	Altered bool
}

// HostLinkNet has the IPv4 addresses of host sub-interfaces. Before the kernel replies to an ARP request for one, it
// looks up the route from there to the sender, without a mark.
var HostLinkNet = netip.MustParsePrefix("169.254.0.0/16")

// TableRoute is a route in a routing table other than main, or one with a Metric in main. Ensure replaces the next hop
// of a destination. Remove leaves a route unchanged if its next hop has been replaced. A route without a next hop
// replaces none.
type TableRoute struct {
	Table uint32
	To    netip.Prefix
	// Link is one of weft's links. Without it, the route has the type unreachable, and a metric so high that any other
	// route to the destination wins.
	Link string
	Via  netip.Addr // the next hop; zero if the destination is on the link
	// Metric is set only for routes in MainTable, and ranges from 1 to MaxUserTable.
	Metric uint32
	// Throw gives a route without Link the type throw: the table then counts as having no route to the destination.
	Throw bool
}

// MainTable is the host's ordinary routing table. The table numbers from 1 to MaxUserTable are for users to choose.
const (
	MainTable    = 254
	MaxUserTable = 252
)

// Key returns the fields that identify the rule in the kernel.
func (r Rule) Key() Rule {
	r.Altered, r.FallsThrough = false, false
	return r
}

// Key returns the fields that identify the route in the kernel.
func (r TableRoute) Key() TableRoute {
	return TableRoute{Table: r.Table, To: r.To, Link: r.Link, Metric: r.Metric, Throw: r.Throw}
}

func (r Rule) String() string {
	switch {
	case r.Idle:
		return fmt.Sprintf("rule add iif %s fwmark 0/%#x lookup %d nop", r.Link, AcceptMark, r.Table)
	case r.PortsOnly:
		return fmt.Sprintf("rule add fwmark %#x/%#x lookup %d\nrule add from %s lookup %[3]d", PortTag, TagMask, r.Table, HostLinkNet)
	case r.Link == "":
		return fmt.Sprintf("rule add fwmark 0/%#x lookup %d", AcceptMark, r.Table)
	case r.From.IsValid():
		return fmt.Sprintf("rule add from %s iif %s fwmark 0/%#x lookup %d", r.From, r.Link, AcceptMark, r.Table)
	case r.FallsThrough:
		return fmt.Sprintf("rule add iif %s fwmark 0/%#x lookup %d", r.Link, AcceptMark, r.Table)
	}
	return fmt.Sprintf("rule add iif %s fwmark 0/%#x lookup %d\nrule add iif %[1]s fwmark 0/%#[2]x unreachable", r.Link, AcceptMark, r.Table)
}

func (r TableRoute) String() string {
	switch {
	case r.Throw:
		return fmt.Sprintf("route add throw %s table %d", r.To, r.Table)
	case r.Link == "":
		return fmt.Sprintf("route add unreachable %s table %d", r.To, r.Table)
	case r.Metric != 0:
		return fmt.Sprintf("route add %s dev %s metric %d", r.To, r.Link, r.Metric)
	case r.Via.IsValid():
		return fmt.Sprintf("route add %s via %s dev %s table %d", r.To, r.Via, r.Link, r.Table)
	}
	return fmt.Sprintf("route add %s dev %s table %d", r.To, r.Link, r.Table)
}
