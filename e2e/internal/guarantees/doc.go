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
//
// On one host, the name of each running container must also be bound to the address that it has. There, every third
// seed (1, 4, 7, …) has projects that come and go. The others have a LAN where time passes, devices take addresses,
// routers, prefixes and cards change, the owner chooses other names and addresses, and weft is upgraded from the last
// release. The router is dnsmasq in five configurations. Time passes only in the quick way: the test ages the router's
// lease file, and sets internal/clock ahead. No history has a router that pings, a switch that limits ARP, or a card
// that joins a bridge: other tests cover these.
//
// The ways quick and cluster also set the date back and forward, by an hour or a year, at random places of each
// history. In a cluster, that happens on all hosts at once, and single hosts fall 45 minutes behind. No test sets the
// machine's clock: the plugin reads both offsets from the file that WEFT_TEST_CLOCK names.
package guarantees
