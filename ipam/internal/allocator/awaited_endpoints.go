package allocator

import (
	"maps"
	"net/netip"
	"time"
)

// The engine creates an endpoint right after it got its addresses, or never. If the second IP
// family's address is refused, it forgets the first one without releasing it, and repeats that
// whenever the container is started. So the endpoint of an address is awaited until it exists.
//
// Upstream: Docker 20.10.24, 28.5.2, 29.6.0: daemon/libnetwork/network.go, createEndpoint.

const (
	// awaitTime is how long weft waits for an address's endpoint. The request for the other IP family and
	// CreateEndpoint may follow, each with a timeout of 10 s and one retry.
	awaitTime = 45 * time.Second
	// awaitStart is how long after the plugin's start an address is still checked although an endpoint has it. If the
	// engine removed an endpoint while the plugin was down, the driver notices only after up to a minute, plus the time
	// until it next reconciles.
	awaitStart = 2 * time.Minute
	// StrandedAfter is how long an address may be assigned without an endpoint.
	StrandedAfter = 10 * time.Minute
)

// waiting is the state of an address whose endpoint has not been created yet.
type waiting struct {
	since  time.Time
	who    string // the container's name, if the engine sends it
	missed bool   // the last check found no endpoint
}

// Assign notes when this host assigned an address to a container.
func (b *Allocator) Assign(a netip.Addr, at time.Time) {
	if at.IsZero() { // replace a missing time, because the zero time would mean that no container has the address
		at = time.Unix(0, 0)
	}
	b.assigned.Set(a, at)
}

// Unassign notes that no container of this host has an address.
func (b *Allocator) Unassign(a netip.Addr) {
	b.assigned.Set(a, time.Time{})
	b.Arrived(a)
	delete(b.ours, a)
}

// Own notes that an endpoint of one of weft's networks has an address.
func (b *Allocator) Own(a netip.Addr) {
	if !b.assigned.Get(a).IsZero() {
		b.ours[a] = true
	}
}

// Owned returns the assigned addresses that an endpoint of one of weft's networks has or had.
func (b *Allocator) Owned() map[netip.Addr]bool { return maps.Clone(b.ours) }

// Fresh reports whether an address was assigned recently, within StrandedAfter.
func (b *Allocator) Fresh(a netip.Addr, now time.Time) bool {
	return now.Sub(b.assigned.Get(a)) <= StrandedAfter
}

// Former reports whether an earlier process assigned an address, so long ago that its endpoint either exists or never
// will.
func (b *Allocator) Former(a netip.Addr, now time.Time) bool {
	return b.Old(a) && now.Sub(b.assigned.Get(a)) >= awaitTime
}

// Stale returns the addresses that were assigned more than StrandedAfter ago.
func (b *Allocator) Stale(now time.Time) (list []netip.Addr) {
	for a := range b.assigned.All {
		if !b.Fresh(a, now) {
			list = append(list, a)
		}
	}
	return list
}

// Await notes that the endpoint of an address is awaited. who is the container's name, if known.
func (b *Allocator) Await(a netip.Addr, since time.Time, who string) {
	b.wait(a, waiting{since: since, who: who})
}

// wait stores the wait state of an address. After a start, all addresses have the same state and share one value.
func (b *Allocator) wait(a netip.Addr, w waiting) {
	if b.last == nil || *b.last != w {
		b.last = &w
	}
	b.awaited.Set(a, b.last)
}

// Arrived ends the wait for an endpoint.
func (b *Allocator) Arrived(a netip.Addr) { b.awaited.Set(a, nil) }

// Since returns the time since which the endpoint of an address is awaited, or zero.
func (b *Allocator) Since(a netip.Addr) time.Time {
	if w := b.awaited.Get(a); w != nil {
		return w.since
	}
	return time.Time{}
}

// Requester returns the name of the container for which an address was requested, while its endpoint is awaited.
func (b *Allocator) Requester(a netip.Addr) string {
	if w := b.awaited.Get(a); w != nil {
		return w.who
	}
	return ""
}

// Awaited returns the addresses whose endpoints are awaited for a container, and since when.
func (b *Allocator) Awaited(who string) map[netip.Addr]time.Time {
	return b.waits(func(w *waiting) bool { return w.who == who })
}

// Overdue returns the addresses whose endpoints should exist by now, and since when they are
// awaited.
func (b *Allocator) Overdue(now time.Time) map[netip.Addr]time.Time {
	return b.waits(func(w *waiting) bool { return now.Sub(w.since) >= awaitTime })
}

func (b *Allocator) waits(match func(*waiting) bool) map[netip.Addr]time.Time {
	list := map[netip.Addr]time.Time{}
	for a, w := range b.awaited.All {
		if match(w) {
			list[a] = w.since
		}
	}
	return list
}

// NoteCheck records the result of a check for the endpoint of an address that has been awaited since the given time.
// lost means that the check found no endpoint. NoteCheck reports whether the previous check found none either.
func (b *Allocator) NoteCheck(a netip.Addr, since time.Time, lost bool, now time.Time) (again bool) {
	w := b.awaited.Get(a)
	switch {
	case w == nil || !w.since.Equal(since): // the address was released meanwhile
		return false
	case lost || b.Old(a) && now.Sub(since) < awaitStart:
		b.wait(a, waiting{since, w.who, lost})
	default:
		b.Arrived(a)
	}
	return lost && w.missed
}
