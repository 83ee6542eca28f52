// Package ruletest prints nftables rules as text and runs packets through them, both without a kernel. Only tests
// import it. Both fail on an expression that they do not know.
//
// # Golden files
//
// [Table.Golden] compares a table with testdata/FAMILY.nft. The comments in that file come from the Go source:
//
//   - of a chain: the comment that starts with "Chain NAME", anywhere in the package;
//   - of a rule: the comment above or behind the line that builds it;
//   - of a group of rules, marked [function]: the doc comment of that function, at the end of the file.
//
// # Cases
//
// [Table.Cases] runs testdata/FAMILY.cases. Every chain needs at least one case. The file has these lines:
//
//	@SET KEY... [-> DATA...]                   an element for all cases below it
//	chain NAME                                 the chain in which the cases below it start
//	TITLE | PACKET [@SET KEY...]... | OUTCOME  a case, with elements of its own
//
// A key may be a prefix or a range of ports (80-89).
//
// PACKET is "PROTOCOL SOURCE > DESTINATION PROPERTY...", with tcp, udp, icmp, icmp6, arp or llc. Addresses may have a
// port. packet.go lists the properties. Links whose names start with br are bridges, and those with vrf are VRFs.
// Those with shim are macvlans, those with vhost macvtaps, and those with wg WireGuard devices.
//
// OUTCOME is a list with commas. Its last item is the verdict: accept, drop, a translation, "fwd to N", or "return" if
// no rule decides. Items before it are the first words of steps that must happen, in this order, such as "goto ok" or
// "notrack". A step with "!" before it must not happen.
//
// The interpreter has no connection tracking, routes, checksums, hashes or timeouts. A case states their results.
package ruletest
