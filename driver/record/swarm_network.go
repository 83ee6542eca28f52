package record

import "time"

// SwarmNetworkPrefix starts the key of a SwarmNetwork. The network's ID follows.
const SwarmNetworkPrefix = "swarm-network/"

// SwarmNetwork has what a node needs to drop a swarm's network that the engine no longer knows.
type SwarmNetwork struct {
	Version int
	// Created is that of the network's record. If they differ, the network has been created again since.
	Created time.Time
	Boot    string // the ID of the boot in which the engine had the network
	// EngineVisible means that the plugin could see that this engine was running.
	EngineVisible bool `json:",omitempty"`
	// Pools has the network's pool IDs, as far as they are known.
	Pools []string `json:",omitempty"`
	// Released is when the pools were released. The network is inactive from then on.
	Released time.Time `json:",omitzero"`
	// Reservations has those of `weft address reserve` in the released pools, as NAME=ADDRESS[,MAC].
	Reservations []string `json:",omitempty"`
}
