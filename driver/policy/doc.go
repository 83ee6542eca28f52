// Package policy implements a network's access policy: the grammar of rules between groups of containers, the decision
// for one packet, and the nftables elements that make the kernel reach the same decision.
//
// It is pure: no I/O, locks or clock.
package policy
