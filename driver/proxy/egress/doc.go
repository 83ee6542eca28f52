// Package egress enforces the names in egress_allow with a DNS server and a transparent TCP proxy.
//
// The firewall redirects the containers' DNS queries and TCP connections here, whatever their destination. The
// package decides by name, and keeps what it needs for that: recent DNS answers, the proxied connections, and the
// refusals. The rules that redirect packets or let them bypass the proxy are in internal/kernel/nft/ruleset.
//
// On ports 80 and 443, the name in the Host header or the TLS server name decides. On any other port, the
// destination must be an address that the DNS server returned for an allowed name. For HTTP, the proxy reads and
// rewrites each request, so the host decides on a reused connection too. For TLS without a server name, the address
// must be listed. DNS answers have only addresses.
//
// An entry with a group counts only for the containers of that group. The client's address says which container asks.
//
// Locking: a supervise.Set guards the networks, and network.mu guards a network's caches. No lock is held during I/O.
//
// One server has all names. A client takes the first answer of its --dns, so the proxy also answers for each of the
// client's networks that has dns=true. If that includes its own, the gateway gets no second server, which would be a
// way past the list.
//
// Groups are checked in the proxy, which asks the driver for the groups at the client's address: for each query, and
// once for each connection. A container that has lost its groups gets none of their sites. The cache of names is
// shared, so the client's entries also decide which cached names count. A container keeps its sockets while it is
// disconnected, so a new endpoint ends the connections from its addresses. Subnets bypass the proxy, and so cannot have
// a group.
//
// Entry points: [New], [Gate.Open], [Gate.Run], [Gate.Refused].
package egress
