// Package driver is the network driver: networks and endpoints, their records, and their life
// cycle.
//
// It owns the records in both stores, and repair. It never touches the kernel itself: a
// [mode.Backend] turns records into a [datapath.State], and the kernel package makes the kernel
// match it. Create, restart and repair are these same three steps.
//
// The name of a file begins with its subject:
//
//   - driver: the types, their locks, configuration, startup, status and restore; the test rig, and tests of all calls
//   - network: checking, creating and deleting networks
//   - endpoint: creating, joining and deleting endpoints, and finding those whose container is gone
//   - container: a container's names, DNS and health, and its endpoints on several networks
//   - ports: published ports, those of -p and those that `weft publish` adds
//   - policy: who may send what: policy rules and groups, egress limits, anti-spoofing, and recorded connections
//   - ipam: calls from and to the IPAM, about pools, tenants, DHCP and address servers
//   - lan: ARP and neighbor discovery on the LAN, its router, and the relay of mDNS and SSDP
//   - parent: the host's link below a network
//   - host: traffic between the host and its containers, the host's firewall, and rootless Docker
//   - cluster: advertising endpoints to other hosts, and following theirs
//   - swarm: networks of Docker Swarm
//   - reconcile: comparing the kernel with the records, and repair
//
// Tests in files that end in _netns_test.go use the real kernel, in network namespaces.
//
// Pure functions have packages of their own. Package record parses options, and request the rest of the engine's
// requests. Package mode defines what each mode does. Package parent finds the links under a network on a LAN, and
// gateway its gateway. Package publish chooses the host ports of a container. Package conflict reports which networks
// cannot coexist. Package unclaimed finds kernel objects without a record. Package status describes networks and
// endpoints to people.
//
// Order: create writes the record, then changes the kernel; delete changes the kernel, then removes the record. So the
// store always covers at least the kernel's contents. The engine ignores errors of deletes and forgets the object. If a
// delete fails, the driver marks the object as deleting in memory: it is no longer wanted, and the next
// [Driver.Reconcile] completes the deletion.
//
// Terms: the hook is the iptables rule that accepts weft's traffic in the FORWARD chain. Elements are the entries of
// nftables sets and maps. A sandbox is a container's network namespace.
//
// # Locks
//
// The types in driver.go say which lock guards which fields. Locks are taken in this order:
//
//  1. Driver.change: creates and deletes networks one at a time, because objects that networks
//     share (the hook, an existing bridge) may only go with the last network. Repair holds it too.
//     Only the lock of a recording on request comes before it.
//  2. network.mu: calls about one endpoint hold it for reading. So a hundred of them can wait for
//     the kernel in parallel (deleting a veth pair waits 17 ms for a grace period), and none waits
//     for another network's write to disk. Create, delete and repair hold it for writing. Repair
//     takes all of them, in no particular order. This is safe because only repair and the commands
//     about a container's ports hold more than one, and they hold change first.
//  3. endpoint.mu: allows one call per endpoint at a time.
//  4. network.repairing: if several calls find the network's parent replaced, one of them recreates
//     the objects on it. The calls hold the locks above for reading, or for their own endpoints,
//     and would create the same links in parallel. It also orders the changes of the host
//     sub-interface and of host access. Driver.swarmRecords and the locks inside Driver.savedPorts
//     and Driver.lastGroups have the same rank; no call holds two of these four.
//  5. Driver.mu: guards the tables and the contents of the records. It is held for memory access
//     only, never during a kernel or store operation.
//  6. The locks inside Driver.known, and those that guard the memory of Driver.recorder and Driver.stored. Both have a
//     further lock, for a read of the firewall or a write of a policy, which comes before Driver.mu.
//
// A function whose caller must hold a lock ends in Locked, and its comment ends with which: d is the Driver, n the
// network and e the endpoint that it works on. It may take the locks that come later in the order. "n.mu" means at
// least for reading. Whoever holds e.mu holds n.mu too, so n.mu for writing stands in for the e.mu of all its endpoints.
//
// [Driver.Recover] and [Driver.DropStaleNetworks] run before the first call, and use some fields without their locks.
//
// [Driver.Reconcile] compares with only Driver.mu. If it finds a difference, which may be a request
// in progress, it takes the other locks and compares again. So two calls may run at once.
//
// Repair does not proceed network by network: only the records of all networks tell which objects
// are stray, and which of them several networks share. Calls wait for it about 0.1 s after a
// flushed firewall or a deleted bridge (200 endpoints, two processors).
//
// No lock is held while the driver probes the LAN for an address ([Driver.CheckFree]) or repeats an announcement
// ([Driver.Announce]). Join holds its locks while the first announcement of a moved address waits for the rate limit, at
// most 2 s. The rate limit's own lock comes before Driver.mu.
//
// # Entry points
//
// [New], [Driver.SetIPAM], [Driver.Recover], [Driver.Run], [Driver.Announce], [Driver.Sweep], [Driver.WatchNames],
// [Driver.WatchHealth], [Driver.FollowForwardChains], [Driver.Register], [Driver.Reconcile], [Driver.Status], [Driver.NetworksWith],
// [Driver.CheckFree], [Driver.FollowOwnership], [Driver.Recorder], [Driver.StoredPolicies].
package driver
