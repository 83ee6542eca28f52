// Package neigh manages the forwarding entries (FDB) of VXLAN devices and bridges, and neighbor
// entries (ARP and NDP).
//
// It never creates or changes a link.
//
// Locking: callers see none; a socket serves one request at a time. Calls about the same entries
// must not overlap.
//
// Entry points: [Tables.Ensure], [Tables.Remove], [Tables.Owned].
package neigh
