// Package lan exchanges frames with the devices on a link: probes (ARP and neighbor discovery),
// announcements, heartbeats through tunnels, and probes of the paths that tunnels take.
//
// It owns its sockets, and no state.
//
// It trusts no more of a frame than it needs. Every parser is fuzzed.
//
// Locking: none; each probe has its own socket.
//
// Entry points: [Probe], [SendUnfragmented], [LearnPath]; [Socket.Announce], [Socket.Heartbeat].
package lan
