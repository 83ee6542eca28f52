package policy

import (
	"fmt"
	"slices"
)

// These constants limit the size of a whole policy. For each container, the kernel has an element per port and per
// group or subnet that the container may talk to.
const (
	maxNamed    = 256  // the maximum number of groups that a policy may name
	maxNets     = 1024 // the maximum number of subnets that a policy may name
	maxElements = 1 << 14
)

// checkSize rejects a policy that is too large for the kernel, or that would take too long to compute.
func (p Policy) checkSize() error {
	groups, rules := p.Groups(), slices.Concat(p.Allow, p.Deny)
	if len(groups) > maxNamed {
		return fmt.Errorf("rules name %d groups; use at most %d, or * for all", len(groups), maxNamed)
	}
	nets := map[Peer]int{} // nets has each subnet's number of classes: one for itself and one per nested subnet
	for _, x := range p.peers(KindNet) {
		nets[x] = 0
	}
	if len(nets) > maxNets {
		return fmt.Errorf("rules name %d subnets; use at most %d, or larger ones", len(nets), maxNets)
	}
	for x := range nets {
		for y := range nets {
			if x.Net.Bits() <= y.Net.Bits() && x.Net.Contains(y.Net.Addr()) {
				nets[x]++
			}
		}
	}
	others := func(side []Peer) (n int) {
		if slices.ContainsFunc(side, func(x Peer) bool { return x.Kind != KindGroup && x.Kind != KindNet && x.Kind != KindHost }) {
			return 1 + len(groups) + len(nets)
		}
		for _, x := range side {
			n += max(1, nets[x])
		}
		return n
	}
	ofAll, ofGroup := 0, map[string]int{} // the combinations that each container has, and those that a group adds
	count := func(side []Peer, combinations int) {
		if slices.ContainsFunc(side, func(x Peer) bool { return x.covers(Party{Member: true}) }) {
			ofAll += combinations
			return
		}
		for _, x := range side {
			if x.Kind == KindGroup {
				ofGroup[x.Group] += combinations
			}
		}
	}
	for _, r := range rules {
		count(r.To, others(r.From)*max(1, len(r.Ports)))
		count(r.From, others(r.To)*max(1, len(r.Ports)))
	}
	for _, g := range append(groups, "") {
		if n := ofAll + ofGroup[g]; n > maxElements {
			return fmt.Errorf("the rules give one container %d combinations of a group or subnet with a port; "+
				"use at most %d, with fewer groups, or ranges of ports", n, maxElements)
		}
	}
	return nil
}
