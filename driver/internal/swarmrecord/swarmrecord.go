// Package swarmrecord defines what a node stores about a swarm's network, beside the network's own record.
package swarmrecord

import (
	"time"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
)

// Prefix starts the key of a Record. The network's ID follows. Earlier releases ignore these records.
const Prefix = "swarm-network/"

// Record has what a node needs to drop a swarm's network after the engine has forgotten it.
type Record struct {
	Version int
	// Created is that of the network's record. If they differ, an earlier release has created the network again.
	Created time.Time
	Boot    string // the ID of the boot in which the engine had the network
	// EngineVisible means that the plugin could see that this engine was running.
	EngineVisible bool `json:",omitempty"`
	// Pools has the network's pool IDs, as far as they are known.
	Pools []string `json:",omitempty"`
	// Dropped is when the pools were released. The record then stays only for Settings.
	Dropped  time.Time `json:",omitzero"`
	Settings Settings  `json:",omitzero"`
}

// Settings are the settings that weft's commands gave a network. The swarm does not know them.
type Settings struct {
	Policy      policy.Policy `json:",omitzero"`
	PolicySet   uint64        `json:",omitempty"`
	Antispoof   string        `json:",omitempty"` // the value of the network's record antispoof/ID
	NoAntispoof bool          `json:",omitempty"`
}

// IsZero reports whether no command has changed the network.
func (c Settings) IsZero() bool {
	return c.PolicySet == 0 && c.Antispoof == ""
}

// RestorePolicy gives a returning network its policy. It runs before the cluster admits the network, so that a later
// policy of another host wins.
func (c Settings) RestorePolicy(n *record.Network) {
	if c.PolicySet != 0 {
		n.Options.Policy = c.Policy
		n.PolicySet = c.PolicySet
	}
}
