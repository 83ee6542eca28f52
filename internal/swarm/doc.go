// Package swarm infers facts about Docker swarms that the plugin protocol does not provide.
//
// It recognizes a swarm's networks, and the start of a swarm's allocator on this node. On the
// leader, it keeps the VNIs of the swarm's networks. It never talks to the engine.
//
// Locking: VNIs has one mutex, which it does not hold while it writes.
//
// Entry points: [IsNetwork], [Election], [LoadVNIs].
package swarm
