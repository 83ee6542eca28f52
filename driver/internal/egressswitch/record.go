// Package egressswitch has the side record of an overlay that has or had egress=engine in spite of its policy. The
// driver decides about the switch to egress=driver.
package egressswitch

// Prefix starts the keys of the records. The network's ID follows.
const Prefix = "egress-switch/"

// Record says why a network must not switch, or which containers ran when it did.
type Record struct {
	Version int
	// Keep is set if the network keeps egress=engine, because a program reads its containers' ports from Docker.
	Keep bool `json:",omitempty"`
	// Endpoints has the IDs of the endpoints that the network had when it switched.
	Endpoints []string `json:",omitempty"`
}
