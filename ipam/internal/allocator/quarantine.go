package allocator

import (
	"net/netip"
	"slices"
	"time"
)

// queue holds released addresses, the one released first at the front. If an address leaves early,
// its entry stays, with a time that no longer matches.
type queue []release

type release struct {
	addr netip.Addr
	at   time.Time
}

// minQueue is the number of outdated entries that a queue may always have.
const minQueue = 64

func (al *Allocator) holdBack(a netip.Addr) {
	al.heldBack.add(a)
	al.unavailable.add(a)
}

func (al *Allocator) unhold(a netip.Addr) {
	al.heldBack.remove(a)
	if !al.taken.has(a) {
		al.unavailable.remove(a)
	}
}

// EndHold stops holding an address back. A reserved address is always held back.
func (al *Allocator) EndHold(a netip.Addr) {
	if al.owners[a] == "" {
		delete(al.since, a)
		al.unhold(a)
	}
}

// Quarantine puts an address into quarantine, unless it is reserved for or bound to a name.
func (al *Allocator) Quarantine(a netip.Addr, now time.Time) {
	if al.owners[a] == "" && al.byAddr[a] == nil {
		al.holdBackIn(&al.quarantined, release{a, now})
	}
}

// HeldBack returns the number of addresses that are in quarantine or bound to a name, and how many of them are bound.
func (al *Allocator) HeldBack() (all, bound int) { return len(al.since), len(al.unexpired(al.bound)) }

// released holds back an address that a container of this host releases, if a binding or a quarantine applies.
func (al *Allocator) released(a netip.Addr, now time.Time) {
	n := al.byAddr[a]
	switch {
	case al.owners[a] != "":
	case n != nil:
		n.Released = now
		al.holdBackIn(&al.bound, release{a, now})
	case al.rules.Quarantine > 0:
		al.holdBackIn(&al.quarantined, release{a, now})
	}
}

// ReturnRemote frees an address that another host released. No name keeps it.
func (al *Allocator) ReturnRemote(a netip.Addr, now time.Time) {
	al.Free(a)
	al.Unbind(a)
	if al.rules.Quarantine != 0 {
		al.Quarantine(a, now)
	}
}

// holdBackIn holds an address back and adds it to a queue.
func (al *Allocator) holdBackIn(q *queue, r release) {
	al.holdBack(r.addr)
	al.since[r.addr] = r.at
	// Keep the queue sorted by time. An entry usually goes last, but an event from another host may arrive late.
	at, _ := slices.BinarySearchFunc(*q, r.at.Add(1), func(r release, at time.Time) int { return r.at.Compare(at) })
	*q = slices.Insert(*q, at, r)
	if len(*q) > 2*len(al.since)+minQueue {
		*q = al.unexpired(*q)
	}
}

// unexpired returns the entries of q that are not outdated.
func (al *Allocator) unexpired(q queue) queue {
	var out queue
	for _, r := range q {
		if at, ok := al.since[r.addr]; ok && at.Equal(r.at) {
			out = append(out, r)
		}
	}
	return out
}

// front returns the first entry of q that is not outdated.
func (al *Allocator) front(q *queue) (release, bool) {
	for len(*q) > 0 {
		r := (*q)[0]
		if at, ok := al.since[r.addr]; ok && at.Equal(r.at) {
			return r, true
		}
		*q = (*q)[1:]
	}
	return release{}, false
}
