package swarm

// idLen is the length of swarmkit's IDs: 125 bits in base 36 (identity.NewID).
const idLen = 25

// IsNetwork reports whether the ID of a network is one of a swarm network. The IDs of an engine's
// own networks have 64 hex digits.
func IsNetwork(id string) bool { return len(id) == idLen }
