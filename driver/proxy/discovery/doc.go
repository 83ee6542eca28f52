// Package discovery relays mDNS, SSDP and Wake-on-LAN between bridge networks and the LAN, over IPv4.
//
// No message is copied: each is parsed, and a new one is built from the parts that may be relayed. Toward containers,
// those are the LAN's queries and the records of allowed service types. Toward the LAN, a container's service gets the
// host's address and its published port, or is left out. Each relayed message carries a mark, and marked messages are
// not relayed again.
//
// The functions in mdns_message.go, mdns_split.go, ssdp_message.go, wol.go and view.go do no I/O. The sockets are those
// of internal/kernel/multicast. Nothing is stored, and no kernel object outlives the process.
//
// Locking: a supervise.Set guards the networks. Each limiter, table and side has a lock of its own. No lock is held
// during I/O, or while another lock is acquired.
//
// Entry points: [New], [Relay.Open], [Relay.Close], [Relay.Run].
package discovery
