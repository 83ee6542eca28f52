// Package cluster merges the advertisements of all hosts for this host's networks.
//
// # Nouns
//
//   - Advertisement: one host's state of one network: its address on the underlay, its
//     endpoints, a version. The last one of a host that left the network is a withdrawal.
//   - Table: the advertisements of all hosts, and the [View] that is computed from them.
//   - Report: an advertisement as one host passes it on, with how long its host has been
//     unreachable.
//
// # Rules
//
//   - Only the host itself writes its advertisement, with a growing version. A delta names its
//     base version and carries a digest of the result. A receiver that computes another digest needs the full
//     advertisement. So lost, repeated or reordered messages cannot mix states, and no deletion can be lost.
//   - If two hosts advertise one address or MAC, the later timestamp wins on all hosts.
//   - An unreachable host is not a dead one: its containers run on without their plugin. So
//     entries to them are kept for the grace time.
//
// The package does no I/O and knows neither the driver nor the transports. Package gossip carries advertisements
// directly between hosts, and package etcd through a shared store.
//
// Locking: Table has one mutex and calls nothing while it holds it.
//
// Entry points: [NewTable]; [Table.Set] for this host, [Table.Merge], [Table.Heard] and
// [Table.Unreachable] for other hosts; [Table.View], [Table.Holder] and [Table.Peers].
package cluster
