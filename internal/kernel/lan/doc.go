// Package lan exchanges frames with the devices on a link: probes (ARP and neighbor discovery),
// announcements, watches for claims, replies for the host's addresses, heartbeats through tunnels, and probes of the paths that tunnels take.
//
// It owns its sockets, and the lists from which its proxies answer.
//
// It trusts no more of a frame than it needs. Every parser is fuzzed.
//
// Locking: one mutex for the proxies, one for the watches, and one for the rate limit of each IP family; each probe has its own socket.
//
// Entry points: [RateLimit.Probe], [RateLimit.Announce], [SendUnfragmented], [LearnPath]; [Socket.Announce],
// [Socket.Heartbeat], [Socket.SendTCPKeepalive]; [NeighborProxies.Set], [AddressWatches.Set].
package lan
