// Package rulediff finds the paths through the host's firewall and routing rules that differ between a bridge network of
// weft's and one of Docker's. It sends no packet and changes nothing.
//
// It follows sample connections through the rules twice: once with Docker's rules for the network, and once with weft's.
// The samples are connections to published ports, to containers' own addresses, and to the outside. Further ones are derived
// from the conditions of the rules that these meet. Where the results differ, it looks for the rule without which they
// are equal.
//
// Entry points: [Parse], [Firewall.Compare], [Firewall.Admit] and [Firewall.UnreachedDrops].
package rulediff
