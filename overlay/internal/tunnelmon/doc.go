// Package tunnelmon monitors the VXLAN tunnels to other hosts: whether they carry packets, and up to which size.
//
// A firewall may block the tunnels' port even though the host is reachable. So hosts send heartbeats through the
// tunnels, and each heartbeat lists the hosts whose heartbeats the sender receives. One tunnel per host and kind of
// encryption is enough, because the other tunnels take the same path.
//
// The MTU of an interface says nothing about the path behind it: a VPN or a switch may silently drop large packets.
// Connections then open, and hang on the first large packet. So each host sends its peers full-size probes that must
// not be fragmented. If only small probes arrive, the host searches for the largest size that gets through (RFC 8899).
//
// The package owns the wire format of heartbeats and probes, and the overhead of the tunnels. It reaches the kernel
// only through a [Network], and changes no network's MTU: package overlay does that, from [Monitor.Limit].
//
// Locking: a Monitor has one mutex, and calls none of the functions in its [Config] while it holds the mutex.
//
// Entry points: [New], [Monitor.RunHeartbeats], [Monitor.RunPathMTU]; [Monitor.Counters], [Monitor.Warnings] and
// [Monitor.Limit] for the results; [Monitor.Probe] for a command that cannot wait for heartbeats.
package tunnelmon
