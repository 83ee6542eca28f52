// Package rtnl manages links, with their addresses, rates and ingress filters, and the routes to
// containers.
//
// It owns the links of this instance, identified by their link group, with everything on them.
//
// It never changes a link without that group, and knows neither tables nor sockets.
//
// Locking: callers see none; a socket serves one request at a time, and deletions use a pool of
// them. Calls about the same link must not overlap.
//
// Entry points: [Links.Ensure], [Links.Remove], [Links.Owned]. [Links.List], [Links.Routes] and
// [Links.AddressesOf] read, and repeat a read that a change interrupts.
package rtnl
