// Package netdev manages nftables chains on single links:
//   - [FastPaths] are the fast path: they let frames between containers bypass the bridge.
//   - [Services] balance connections to service addresses, on the port of the client.
//   - [ReturnPaths] send replies back through the host at which a client reached a published port.
//   - [Markers] set the DSCP and priority of a container's packets, and send them through its shaper.
//   - [HostRedirects] lead LAN containers to the host's addresses outside their subnets.
//   - [SourceFilters] keep the MAC addresses of host sub-interfaces off the LAN.
//   - [Mutes] keep a container off the LAN while another host runs its copy.
//
// It owns the table netdev weft (weft_NAME for another instance).
//
// All share one reconciler. A manager describes its chains as a chainGroup, and a transaction creates the group,
// replaces its chains if their type, hook, priority, link or rule comments differ, or deletes it.
//
// It caches no kernel state: a change queries only the objects that it affects, by name, so its
// cost does not depend on their number.
//
// Locking: one mutex; a change is one transaction.
//
// Entry point: [New].
//
// testdata/netdev.nft shows the rules of sample links in nft's syntax, with the comments of this package. After a
// change to a rule, change its tag too, and run go test -run Golden -update. Each chain needs a comment that starts
// with "Chain LINK.SUFFIX", and a case in testdata/netdev.cases: see package ruletest.
package netdev
