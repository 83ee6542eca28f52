// Package leases keeps the leases that the DHCP servers of its LANs granted to this host. It extends them in time. It
// notices if a server was unreachable or has lost its leases, if the machine slept, and if a link lost its carrier.
//
// It does not decide which client asks for which address, and does not know who has it. A [Book] has the leases of one
// pool, and the [Pool] says which of them are in use. The pool's lock guards the book. It is not held while a server is
// asked or a lease is written.
//
// Entry points: [New], [Host.Book], [Book.Acquire], [Host.Next], [Host.ExtendDue],
// [Host.CheckResume].
package leases
