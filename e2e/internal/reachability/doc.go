//go:build e2e

// Package reachability compares every path of a host that has weft's networks with a twin that has Docker's.
//
// A [Layout] lists networks, containers and devices. [Build] makes a [Site] of it, with the same addresses whatever the
// drivers. [Compare] lets every node of two sites try every address and port. Who replies, and which source it sees,
// must be equal, unless a [Difference] says what weft does instead.
package reachability
