// Package leases keeps the leases that the DHCP servers of its LANs granted to this host. It extends them in time. It
// notices if a server was unreachable or has lost its leases, if the machine slept, if the date was set, and if a link
// lost its carrier. It saves unexpired leases without a container, for a start while no server replies.
//
// It does not decide which client requests which address, and does not know who has it. A [Table] is the lease table of
// one pool, and the [Pool] says which leases are in use. The pool's lock guards the table. It is not held during a
// request to a server or while a single lease is written.
//
// Entry points: [New], [Manager.NewTable], [Table.Acquire], [Table.UseIdle], [Manager.Next], [Manager.ExtendDue],
// [Manager.CheckResume], [Manager.CountSuspend], [Manager.FollowDate].
package leases
