// Package rulediff finds the host's firewall rules that have another effect on a bridge network of weft's than on one of
// Docker's. It sends no packet and changes nothing.
//
// It follows sample connections through the rules twice: once with Docker's rules for the network, and once with weft's.
// The samples are connections to published ports, and from containers to the outside. Further ones are derived from the
// conditions of the rules that these meet. Where the results differ, it looks for the rule without which they are equal.
//
// Entry points: [Parse], [Firewall.Compare], [Firewall.Admit] and [Firewall.UnreachedDrops].
package rulediff
