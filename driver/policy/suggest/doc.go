// Package suggest derives a policy from recorded connections, and finds those that another policy would refuse. It
// serves `weft policy suggest`, `weft policy try` and `weft policy set`.
//
// All verdicts come from a [connections.Judge]. Names and groups in the lists of other hosts are untrusted: a group
// gets into a rule only if it is a valid one, and all other text is reduced to one printable line. The package is
// pure: no I/O, locks or clock.
//
// Each connection is judged with the facts of the host that recorded it, such as its on-link prefixes. A connection
// gets a rule only if the most closed policy that the network accepts refuses it.
//
// A scan must not become a rule. So TCP counts only after the handshake, and a client that has met its limit on any
// host gets no rules.
//
// Containers count with the groups that they have now, found by name, or else by address. People often record first,
// and add groups when the suggestion asks for them.
//
// A container without a group becomes *, with a warning. Its service's name would match nothing, and leaving it out
// would cut it off.
//
// Entry points: [ParseList], [NewTraffic], [Traffic.Suggest], [Traffic.Refusals].
package suggest
