package listing

import "net/netip"

// Node is a node of a swarm.
type Node struct {
	Hostname string
	Addr     netip.Addr // Addr is the zero Addr until the node has connected.
}
