// Package divided divides the address spaces of a cluster that has no common store between its hosts.
//
// # Nouns
//
//   - Manager: sends requests to other hosts through [Peers] and serves theirs.
//   - Ledger: what this host knows of the blocks of one pool, see package blocks. It has a record, and
//     outlives the pool: a host that has left the network still gives its blocks to others.
//
// # Rules
//
//   - A host assigns an address only if both the newest map and the one on disk say that it owns it, and sends other
//     hosts only what is on disk. So the sender of a transfer stops assigning the addresses at once, and the receiver
//     starts only after it has written the map.
//   - Whether an address is owned and whether it is in use is decided under the pool's lock, for requests and transfers
//     alike.
//   - Before it assigns a new address or gives any away, a host compares its ledger with those of others: the disk may
//     be a backup. [Ledger.Compare] does that after each start, and whenever a host comes or returns. Containers get
//     their previous addresses without that, and [Ledger.Ownership] says later whether that was right.
//
// # Locks
//
// A ledger has channels that serve as locks during waits, in this order: asking or comparing, during requests to other
// hosts, and then writing. Its mutex comes after the pool's. No mutex is held during a write or a request.
//
// The package assigns no addresses: package ipam does, as in a pool of this host alone. docs/design/addresses.md gives
// the reasons.
//
// Entry points: [New], [Manager.Load], [Manager.Run], [Manager.Answer], [Ledger.Join], [Ledger.Get], [Ledger.More].
package divided
