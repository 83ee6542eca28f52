// Package connections has the list of who has connected to whom on a network, for `weft connections`, and gives a
// policy's verdict on each entry.
//
// The firewall records packets by address, before any policy sees them. [Counters] finds what is new, a
// [Resolver] turns the addresses into containers, a [Judge] adds the verdict, and a [List] keeps the result within
// limits. So one record shows what a policy has refused, and what another policy would refuse. The package is pure: no
// I/O, locks or clock.
//
// Entry points: [Network], [NewJudge], [NewDirectory], [List.AddAttempts], [Network.Rows].
package connections
