//go:build e2e

// Package guarantees looks for histories of a host, a cluster or a swarm that break a promise of docs/guarantees.md.
// It excuses only the exceptions of that page and of docs/design/guarantees.md.
//
// A [History] is a list of events: what a user types, and what happens to the host and its LAN. [Generate] makes one
// from a seed, [Run] plays it, and [Shrink] removes the events that a violation does not need.
//
// The model knows only the events and the promises. After each event, the runner compares it with what a user can see:
// the containers' interfaces, datagrams between all parties, the router's leases, a neighbor's cache, and what weft
// status says of leases and conflicts. It never reads weft's records.
//
// Plugin, kernel and DHCP server are always real. The [Way] says whether the engine is, or whether the test makes
// Docker 29's calls itself. Files that begin with cluster_ and swarm_ have the models and runners for several hosts,
// and those with pinned_ the differences of engines before Docker 29.
package guarantees
