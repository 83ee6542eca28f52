// Package allowlist parses the option egress_allow, and matches names and addresses against it.
//
// It does no I/O, and does not resolve names.
//
// Entry points: [Parse], [List], [List.For].
package allowlist
