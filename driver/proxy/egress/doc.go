// Package egress enforces the names in egress_allow with a DNS server and a transparent TCP proxy.
//
// The firewall redirects the containers' DNS queries and TCP connections here, whatever their destination. The
// package decides by name, and keeps what it needs for that: recent DNS answers, the proxied connections, and the
// refusals. The rules that redirect packets or let them bypass the proxy are in internal/kernel/nft/ruleset.
//
// On ports 80 and 443, the name in the Host header or the TLS server name decides. On any other port, the
// destination must be an address that the DNS server returned for an allowed name.
//
// An entry with a group counts only for the containers of that group. The client's address says which container asks.
//
// Locking: a supervise.Set guards the networks, and network.mu guards a network's caches. No lock is held during I/O.
//
// Entry points: [New], [Gate.Open], [Gate.Run], [Gate.Refused].
package egress
