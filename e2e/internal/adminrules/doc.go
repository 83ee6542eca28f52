//go:build e2e

// Package adminrules generates the firewall and routing rules that administrators write, and tries them on a host that
// has a bridge network of Docker's, and a twin of that network on weft.
//
// [Generate] returns sets of rules. A [Site] applies one, and probes the same paths on both networks, or on Docker's
// before and after a move.
package adminrules
