// Package addresswatch finds out whether anybody else on a LAN has the address of a running container.
//
// A device shows itself by a frame with another MAC address. A copy of the container on another host has the same one,
// as have reflected frames and the replies of some proxies. So each host signs its announcements with its own MAC address,
// and answers those of another host. docs/design/lan.md has the reasons.
//
// It owns the mutes in the kernel. They outlast the process, and are all that a new one learns from its predecessor.
//
// Locking: each [State] has a mutex, during which only [probe.KnownAddresses] is called.
//
// Entry points: [Watch.Run], and the methods of [State].
package addresswatch
