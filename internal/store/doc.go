// Package store keeps records: [Bolt] in a file, [Etcd] in a cluster that hosts share.
//
// It owns the files: their layout, when they are synced, how damage is detected, and which writes
// share a commit. It also owns the connections to etcd. It never looks into a value and does not
// know what a record is for.
//
// A record is a key, a value and a revision. Revisions grow with every write to the store and are
// never reused, so a record that was deleted and created again is not mistaken for the old one. (A
// cluster that is created anew or restored starts again from a low revision.)
//
// Every call returns when its context ends. If a write was already handed over by then, or its
// connection broke, the call fails with [ErrUncertain]: the write may still land. No write is
// repeated for the caller.
//
// # Bolt
//
// Every write is on disk when the call returns, except with [OpenBoot], whose file ends with the
// boot. Syncing the disk is nearly the whole cost of a write, so calls that wait while one commit
// is being synced share the next one.
//
// Calls also return if the disk hangs. Writes are carried out in the order in which they were
// handed over, so a later write of the same caller is applied after an uncertain one. Only one
// process at a time can have a file open ([ErrBusy]). After a failed commit, writes work again as
// soon as the disk does, unless the file is damaged.
//
// # Etcd
//
// Hosts write the same records, so Put compares revisions: with revision 0, it creates the record
// and fails if it exists; with any other revision, it replaces exactly that revision.
//
// Nothing waits for etcd to start: opening does not need it, and calls give up after a few seconds
// and say why. An uncertain write may be applied after a later one of the same caller, which may
// have gone to another member. Repeat it until it succeeds or fails because of the revision.
// [Etcd.Follow] reports the records in the store and their changes. [Etcd.Alive] shows other hosts
// that this process is running. Both run until they are stopped.
//
// # Locks
//
// Each open file has one goroutine for all writes, started by Open and ended by Close. Etcd has a
// mutex for its login token; the goroutines of its client end with Close. All methods are safe for
// concurrent use.
//
// Entry points: [Open], [OpenBoot], [OpenEtcd].
package store
