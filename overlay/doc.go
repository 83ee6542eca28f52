// Package overlay connects networks across hosts: -o mode=overlay.
//
// It owns the VXLAN [Backend] and the driver's side of the cluster: how this host joins, its
// address on the underlay, the MTU that all hosts share, the VNIs of a swarm's networks, and
// heartbeats through the tunnels. [Cluster] advertises the endpoints of this host, and has
// the driver follow the advertisements of others.
//
// It never touches the kernel: the driver asks for the forwarding entries to other hosts, and
// reconciles the kernel with them like all other state. internal/cluster decides what
// advertisements mean together; a [Transport], made by cmd, carries them.
//
// Locking: Cluster.joining and Cluster.encrypting come before Cluster.mu, which is held while calling the Table and
// the Transport's status. The tunnels have a mutex of their own, and call nothing with it held.
//
// Entry points: [New], [Cluster.Loops], [Cluster.Status].
package overlay
