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
func (al *Allocator) Assign(a netip.Addr, at time.Time) {
	if at.IsZero() { // replace a missing time, because the zero time would mean that no container has the address
		at = time.Unix(0, 0)
	}
	al.assigned.Set(a, at)
}

// Unassign notes that no container of this host has an address.
func (al *Allocator) Unassign(a netip.Addr) {
	al.assigned.Set(a, time.Time{})
	al.Arrived(a)
	delete(al.ours, a)
}

// Own notes that an endpoint of one of weft's networks has an address.
func (al *Allocator) Own(a netip.Addr) {
	if !al.assigned.Get(a).IsZero() {
		al.ours[a] = true
	}
}

// Owned returns the assigned addresses that an endpoint of one of weft's networks has or had.
func (al *Allocator) Owned() map[netip.Addr]bool { return maps.Clone(al.ours) }

// Fresh reports whether an address was assigned recently, within StrandedAfter.
func (al *Allocator) Fresh(a netip.Addr, now time.Time) bool {
	return now.Sub(al.assigned.Get(a)) <= StrandedAfter
}

// Former reports whether an earlier process assigned an address, so long ago that its endpoint either exists or never
// will.
func (al *Allocator) Former(a netip.Addr, now time.Time) bool {
	return al.Old(a) && now.Sub(al.assigned.Get(a)) >= awaitTime
}

// Stale returns the addresses that were assigned more than StrandedAfter ago.
func (al *Allocator) Stale(now time.Time) (list []netip.Addr) {
	for a := range al.assigned.All {
		if !al.Fresh(a, now) {
			list = append(list, a)
		}
	}
	return list
}

// Await notes that the endpoint of an address is awaited. who is the container's name, if known.
func (al *Allocator) Await(a netip.Addr, since time.Time, who string) {
	al.wait(a, waiting{since: since, who: who})
}

// wait stores the wait state of an address. After a start, all addresses have the same state and share one value.
func (al *Allocator) wait(a netip.Addr, w waiting) {
	if al.last == nil || *al.last != w {
		al.last = &w
	}
	al.awaited.Set(a, al.last)
}

// Arrived ends the wait for an endpoint.
func (al *Allocator) Arrived(a netip.Addr) { al.awaited.Set(a, nil) }

// Since returns the time since which the endpoint of an address is awaited, or zero.
func (al *Allocator) Since(a netip.Addr) time.Time {
	if w := al.awaited.Get(a); w != nil {
		return w.since
	}
	return time.Time{}
}

// Requester returns the name of the container for which an address was requested, while its endpoint is awaited.
func (al *Allocator) Requester(a netip.Addr) string {
	if w := al.awaited.Get(a); w != nil {
		return w.who
	}
	return ""
}

// Awaited returns the addresses whose endpoints are awaited for a container, and since when.
func (al *Allocator) Awaited(who string) map[netip.Addr]time.Time {
	return al.waits(func(w *waiting) bool { return w.who == who })
}

// Overdue returns the addresses whose endpoints should exist by now, and since when they are
// awaited.
func (al *Allocator) Overdue(now time.Time) map[netip.Addr]time.Time {
	return al.waits(func(w *waiting) bool { return now.Sub(w.since) >= awaitTime })
}

func (al *Allocator) waits(match func(*waiting) bool) map[netip.Addr]time.Time {
	list := map[netip.Addr]time.Time{}
	for a, w := range al.awaited.All {
		if match(w) {
			list[a] = w.since
		}
	}
	return list
}

// NoteCheck records the result of a check for the endpoint of an address that has been awaited since the given time.
// lost means that the check found no endpoint. NoteCheck reports whether the previous check found none either.
func (al *Allocator) NoteCheck(a netip.Addr, since time.Time, lost bool, now time.Time) (again bool) {
	w := al.awaited.Get(a)
	switch {
	case w == nil || !w.since.Equal(since): // the address was released meanwhile
		return false
	case lost || al.Old(a) && now.Sub(since) < awaitStart:
		al.wait(a, waiting{since, w.who, lost})
	default:
		al.Arrived(a)
	}
	return lost && w.missed
}
