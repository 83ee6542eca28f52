package leases

import "time"

// The engine requests a network's addresses for one container after the other. Once a container has started without an
// IPv6 lease, the next ones wait for only optionalTimeout, until one gets a lease or optionalTime has passed.
const (
	optionalTimeout = 300 * time.Millisecond
	optionalTime    = 5 * time.Minute
)

// NoteStartWithoutLease records that a container has started although it got no lease.
func (t *Table) NoteStartWithoutLease() {
	if now := t.manager.now(); !now.Before(t.optionalUntil) {
		t.optionalUntil = now.Add(optionalTime)
	}
}

// leaseIsOptional reports whether a request waits for only optionalTimeout. It takes the pool's lock.
func (t *Table) leaseIsOptional() bool {
	t.Lock()
	defer t.Unlock()
	return t.manager.now().Before(t.optionalUntil)
}
