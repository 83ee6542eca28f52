// Package etcdclaims keeps the address spaces that the hosts of a cluster share. The cluster's store
// records which hosts have which pools, and which host holds which address.
//
// The package never holds a lock while it writes. It does not know to whom its own host assigns
// addresses. A [Claim] decides: the host that writes it first has the address. Everything that the
// hosts have to agree on is one record per space, a [Table].
//
// A write whose outcome is unknown may still land later. Its nonce is recorded, so that the host
// recognizes an unexpected claim in its own name. Releases that failed are recorded on the host's
// own disk and retried, also after a restart.
//
// Events about the claims of other hosts arrive late. A [Cache] caches the claims of a pool, and tells the pool what to
// do about an event. The pool's lock guards the cache.
//
// Entry points: [NewClient], [Client.Join], [Client.Take], [Client.Release], [Client.Leave], [Client.NewCache],
// [Read].
package etcdclaims
