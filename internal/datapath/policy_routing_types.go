package datapath

import (
	"fmt"
	"net/netip"
)

// Rule makes the host route packets that arrive on Link by Table alone, in both IP families: if the table has no route,
// the destination is unreachable. Packets for the host itself, and those with AcceptMark, are exempt. The rule comes
// before those of other programs, and applies to any link of that name, even if it is created later.
type Rule struct {
	Link  string
	Table uint32
	// Altered is set only by Owned: a part of the rule is missing, or another program's rule comes before it.
	Altered bool
}

// TableRoute is a route in a routing table other than main. Ensure replaces the next hop of a destination. Remove
// leaves a route unchanged if its next hop has been replaced.
type TableRoute struct {
	Table uint32
	To    netip.Prefix
	// Link is one of weft's links. Without it, the route has the type unreachable, and a metric so high that any other
	// route to the destination wins.
	Link string
	Via  netip.Addr // the next hop; zero if the destination is on the link
}

// Key returns the fields that identify the rule in the kernel.
func (r Rule) Key() Rule { return Rule{Link: r.Link, Table: r.Table} }

// Key returns the fields that identify the route in the kernel.
func (r TableRoute) Key() TableRoute { return TableRoute{Table: r.Table, To: r.To, Link: r.Link} }

func (r Rule) String() string {
	return fmt.Sprintf("rule add iif %s fwmark 0/%#x lookup %d\nrule add iif %[1]s fwmark 0/%#[2]x unreachable", r.Link, AcceptMark, r.Table)
}

func (r TableRoute) String() string {
	switch {
	case r.Link == "":
		return fmt.Sprintf("route add unreachable %s table %d", r.To, r.Table)
	case r.Via.IsValid():
		return fmt.Sprintf("route add %s via %s dev %s table %d", r.To, r.Via, r.Link, r.Table)
	}
	return fmt.Sprintf("route add %s dev %s table %d", r.To, r.Link, r.Table)
}
