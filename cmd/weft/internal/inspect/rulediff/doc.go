// Package rulediff finds the paths through the host's firewall and routing rules that differ between a bridge network of
// weft's and one of Docker's. It sends no packet and changes nothing.
//
// It follows sample connections through the rules twice: once with Docker's rules for the network, and once with weft's.
// The samples are connections to published ports, to containers' own addresses, and to the outside. Further ones are derived
// from the conditions of the rules that these meet. Where the results differ, it looks for the rule without which they
// are equal. If it finds none, the difference counts all the same, unless Docker has yet to write its rules for the network.
//
// The search goes on only from samples that take a new way through the rules, so the work grows with the rules and not
// with their combinations. A match that the package does not know, such as a country or a rate, may hold or not. An
// unknown target, or an unknown use of the mark, is a doubt if only one driver's packets meet it.
//
// weft's chain for published ports has the priority of iptables' PREROUTING, and either can be the newer one after a
// boot. So a sample that meets such a chain runs in both orders.
//
// Entry points: [Parse], [Firewall.Compare], [Firewall.Admit] and [Firewall.UnreachedDrops].
package rulediff
