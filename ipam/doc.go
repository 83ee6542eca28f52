// Package ipam allocates subnets and addresses for the engine and records them. It never touches the kernel, and does
// not know what an endpoint is: its caller says which addresses are in use, and it frees those whose endpoint is never
// created.
//
// # Files
//
// A file's name begins with its subject:
//
//   - ipam: the type, its configuration and its loops; tests of the whole package.
//   - api: what the engine, the network driver and weft status call.
//   - command: what `weft address` changes.
//   - pool: choosing, creating, sharing, restoring and releasing subnets.
//   - address: assigning and releasing one address, whatever its source.
//   - name: the addresses that belong to container names.
//   - store: loading records, writes in progress, and retries of failed deletions.
//   - dhcp: pools whose addresses a DHCP server leases.
//   - server: pools whose addresses an address server grants (server=URL).
//   - etcd: spaces that hosts share through the cluster's store.
//   - divided: spaces that hosts divide into blocks.
//   - swarm: the pools and tasks of a swarm.
//   - tenant: separate pools with the same subnet.
//
// # Terms
//
//   - Space: pools that do not overlap. Local: this host's. Global: assigned by the leader of a
//     swarm for all hosts; on a manager that also runs tasks, it may repeat a local subnet, and
//     only automatic pools avoid both. Shared (space=NAME): assigned by all hosts of a cluster,
//     each with a reference to the pools that it uses. Divided (space=NAME without a store): each
//     host owns blocks of the subnet. DHCP (dhcp=LINK): leased on one link, so that several
//     networks may have the subnet.
//   - Pool: one subnet of one space. Its range (--ip-range) limits automatic choice only. Networks
//     on one LAN may share a pool, each with its own range: see package poolconfig.
//   - Pool ID: space, subnet and range. The engine keeps only this, so its meaning never changes.
//     If the record of a pool is lost, its ID restores it.
//   - Authority: the source of a pool's addresses, which has its records: this host's disk, the
//     cluster's store, the hosts that divide the pool, or a DHCP server.
//   - Binding: the last address of a container name, which it gets again. Saved binding: one whose network was
//     removed. Reservation: one that the user configured.
//   - Lease: an address that a DHCP server granted. [IPAM.Loops] extend it. Saved lease: one without a container,
//     whose record stays for reuse.
//
// # Rules
//
//   - Record, then respond. Mark an address under the pool's lock and write it without any lock, so
//     that concurrent requests on one pool share a sync. If the outcome is unknown or a release
//     fails, the mark stays until [IPAM.Loops] have certainly deleted the record.
//   - Each pool has an [allocator.Allocator], which chooses the lowest free address, but first one that was
//     released only moments ago. In a swarm and in shared spaces, it chooses the one after the
//     last; after a restart, the one after the newest record. Addresses in quarantine or bound to a
//     name come last. An automatic gateway is the first free address of the range, or else of the
//     pool.
//   - Grant nothing twice, with two exceptions. In the global space, and on a host for the pool of
//     a swarm network, the engine repeats requests for pools and explicit addresses that it never
//     released: after the leader changed, or after a crash, because swarm networks are not stored.
//     And a local pool that was read from disk and has no network is granted once more, with its
//     addresses: the process died between the pool and the network.
//   - A new swarm allocator on this host first repeats all that it knows. Whatever it omits is unconfirmed, and may be
//     reassigned by its other requests: see swarm_leader.go.
//   - In a shared space, a host's view of the others may be late. The write to the store decides:
//     see package etcdclaims. Until the store has responded once, requests for shared spaces fail;
//     others do not wait for it.
//   - In a pool with DHCP, the server chooses: see the packages dhcprules and leases. No lock is held during the
//     exchange. The DHCP client is marked as in use first, so that no two requests use the same one. Record the lease
//     after the offer and before the request, then the address, and delete them in reverse order. A lease without an
//     address record was in flight when the process died: the cleanup loop releases it, unless a name keeps it. Until
//     then, its address is taken.
//
// # Locks
//
// A mutex stands above the fields that it guards. An unexported function whose caller must hold a lock ends in Locked,
// and its comment names the lock. Code that loads a pool needs no lock of that pool until it is in IPAM.pools. The locks
// of this package and those below it are taken in this order:
//
//  1. IPAM.turn, or a changes lock. IPAM.changes has one for each backend (type place): the disk, the cluster, and DHCP
//     servers. They are channels, because they are held while waiting for the backend, and other waiters must obey
//     their contexts.
//  2. The channels of a [divided.Ledger], with writing last, or those of a [prefetch.Pool]: joining, then callLock.
//  3. epoch.mu, the mutex of a [dhcpclients.Table], records of a [leases.Table], or the mutex of
//     [leases.Manager.CountSuspend].
//  4. IPAM.mu, for the table of pools.
//  5. pool.mu, for one pool with its configuration, allocator, claim cache and lease table. The packages below call it
//     the pool's lock.
//  6. The mu of a [divided.Ledger].
//  7. The other mutexes, each for one table or list, such as cleanupQueue.mu. Where a table also has the mutex writing,
//     that comes before its mu.
//
// IPAM.mu and pool.mu are not held during a write, except in [IPAM.Rename] and [leases.Manager.FollowDate], nor during
// a call to the driver or the kernel that may wait. Instead, an address is marked as busy while it is written: see
// pool.lockAddress.
//
// Entry points: [New], [IPAM.Load], [IPAM.Loops], [IPAM.Register], [IPAM.Elected], [IPAM.Execute],
// [IPAM.MACOf], [IPAM.Status].
package ipam
