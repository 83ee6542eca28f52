// Package suggest derives a policy from recorded connections, and finds those that another policy would refuse. It
// serves `weft policy suggest`, `weft policy try` and `weft policy set`.
//
// All verdicts come from a [connections.Judge]. Names and groups in the lists of other hosts are untrusted: a group
// gets into a rule only if it is a valid one, and all other text is reduced to one printable line. The package is
// pure: no I/O, locks or clock.
//
// Entry points: [ParseList], [NewTraffic], [Traffic.Suggest], [Traffic.Refusals].
package suggest
