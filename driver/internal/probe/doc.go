// Package probe decides how thoroughly and how often the driver probes a LAN for an address. It does no I/O.
//
// [KnownAddresses] records which container last had each LAN address on this host. That decides whether a short probe is
// enough, and whether an announcement is urgent. A [Schedule] says when the address of a running container is probed again.
//
// Nothing is stored: after a power cut, no record could say until when a container had defended its address.
//
// Locking: KnownAddresses has one mutex, during which nothing else is called.
package probe
