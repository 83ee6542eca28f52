// Package gossip carries advertisements directly between hosts, without a store.
//
// It owns the messages between hosts and the sockets for them, the members and their keys,
// and the search for further hosts. It never decides what an advertisement means: the
// [cluster.Table] does.
//
// Locking: Gossip has one mutex. It is held while calling the Table, never while calling
// memberlist, which calls back with its own lock held.
//
// Entry points: [New], [Gossip.Run], [Gossip.Ask], [Gossip.Question].
package gossip
