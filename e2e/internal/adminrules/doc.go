//go:build e2e

// Package adminrules generates the firewall rules that administrators write, and tries them on a host that has a bridge
// network of Docker's and one of weft's.
//
// [Generate] returns sets of rules. A [Site] applies one, and probes the same paths on both networks.
package adminrules
