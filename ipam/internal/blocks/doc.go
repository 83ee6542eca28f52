// Package blocks divides the addresses of a pool between the hosts of a cluster.
//
// A [Map] says which host owns which block of addresses. Only the owner assigns addresses of a block, and only the
// owner gives the block, or a part of it, to another host. Every transfer has a higher version than the one before. So
// of two maps, the entry with the higher version is the newer one, and [Map.Merge] needs neither a clock nor a vote:
// hosts that cannot reach each other keep assigning from the blocks that they own.
//
// All functions are pure: they return new maps and change none. The caller writes a map to disk before it sends it to
// another host.
//
// Entry points: [New], [Map.Merge], [Map.Give], [Map.Spare], [Map.TakeOver].
package blocks
