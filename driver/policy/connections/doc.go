// Package connections has the list of who has connected to whom on a network, for `weft connections`, and gives a
// policy's verdict on each entry.
//
// The firewall records packets by address, before any policy sees them. [Counters] finds what is new, a
// [Resolver] turns the addresses into containers, a [Judge] adds the verdict, and a [List] keeps the result within
// limits. So one record shows what a policy has refused, and what another policy would refuse. The package is pure: no
// I/O, locks or clock.
//
// An entry has no client port. It is the two addresses, the protocol and the server's port, and for a frame the
// container's bridge port. One set counts the packets that start a connection, and another notes later ones, so that
// open connections appear. A known entry costs one lookup.
//
// Entries end after a minute and are never renewed, and only new ones count towards a client's rate. So a scanner keeps
// at most 600. Outside addresses can be forged, so all outside clients of a container share a further rate.
//
// Routed packets have their direction from connection tracking. For frames, the SYN or the ports show it. Between two
// high or two low ports, the first sender is the client, and the set frame_served then tells the replies. If a client
// is over its rate, the server's SYN-ACK adds that entry. UDP has no such packet, so the replies from a high port to
// such a client show as requests.
//
// The plugin reads the sets every ten seconds, when a container comes or goes on any host, and before a policy changes.
// It resolves addresses at once, because they are reused. Packets between the last read and the end of an entry are not
// counted.
//
// A bridge floods frames for unknown MAC addresses, so a port also records those of other devices. The plugin drops an
// entry in which the port's container has neither address.
//
// A port that a container publishes on another of its networks gets two entries, because the client must pass both the
// rules that lead out and those between the two containers.
//
// The proxy of published ports reports its clients itself.
//
// A recording on request is not stored, because the list is not either. After a restart, repair removes its elements
// and restores the fast path.
//
// Entry points: [Network], [NewJudge], [NewDirectory], [List.AddAttempts], [Network.Rows].
package connections
