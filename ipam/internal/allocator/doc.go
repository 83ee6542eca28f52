// Package allocator chooses the addresses of one pool. It tracks which are taken (allocated), which are bound to a
// name, which are in quarantine, which wait for their endpoint, and which is next.
//
// It does no I/O, reads no clock, and has no lock: times are arguments, and the owner of an [Allocator]
// guards it. It does not know where addresses come from, who has them, or where they are recorded.
//
// # Words
//
// An address is taken or free. A free address is held back if it is in quarantine after its release, or bound to a
// name. It is then chosen only when no other is left. A [Binding] is a name that keeps the last address it had. A
// reservation is an address that the user configured for a name; other containers get it only if they request it.
package allocator
