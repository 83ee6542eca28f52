// Package paths selects the path of encrypted packets to each other host: direct, or through a third host that reaches
// both.
//
// WireGuard follows a changed path by itself: each side replies to the source of the last packet. [Finder] reads the
// kernel's counters and the advertisements of other hosts. It returns the endpoints to change, the pairs that this host
// relays, and what this host advertises. It does no I/O and reads no clock.
//
// Locking: Finder has one mutex, which is held while Relay calls the functions of [Host]. Last takes no lock.
//
// Entry points: [Finder.Look], [Finder.Relay], [Finder.Last].
package paths
