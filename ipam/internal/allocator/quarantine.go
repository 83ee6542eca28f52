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

func (b *Allocator) holdBack(a netip.Addr) {
	b.heldBack.add(a)
	b.unavailable.add(a)
}

func (b *Allocator) unhold(a netip.Addr) {
	b.heldBack.remove(a)
	if !b.taken.has(a) {
		b.unavailable.remove(a)
	}
}

// EndHold stops holding an address back. A reserved address is always held back.
func (b *Allocator) EndHold(a netip.Addr) {
	if b.owners[a] == "" {
		delete(b.since, a)
		b.unhold(a)
	}
}

// Quarantine puts an address into quarantine, unless it is reserved for or bound to a name.
func (b *Allocator) Quarantine(a netip.Addr, now time.Time) {
	if b.owners[a] == "" && b.byAddr[a] == nil {
		b.holdBackIn(&b.quarantined, release{a, now})
	}
}

// HeldBack returns the number of addresses that are in quarantine or bound to a name, and how many of them are bound.
func (b *Allocator) HeldBack() (all, bound int) { return len(b.since), len(b.unexpired(b.bound)) }

// released holds back an address that a container of this host releases, if a binding or a quarantine applies.
func (b *Allocator) released(a netip.Addr, now time.Time) {
	n := b.byAddr[a]
	switch {
	case b.owners[a] != "":
	case n != nil:
		n.Released = now
		b.holdBackIn(&b.bound, release{a, now})
	case b.rules.Quarantine > 0:
		b.holdBackIn(&b.quarantined, release{a, now})
	}
}

// ReturnRemote frees an address that another host released. No name keeps it.
func (b *Allocator) ReturnRemote(a netip.Addr, now time.Time) {
	b.Free(a)
	b.Unbind(a)
	if b.rules.Quarantine != 0 {
		b.Quarantine(a, now)
	}
}

// holdBackIn holds an address back and adds it to a queue.
func (b *Allocator) holdBackIn(q *queue, r release) {
	b.holdBack(r.addr)
	b.since[r.addr] = r.at
	// Keep the queue sorted by time. An entry usually goes last, but an event from another host may arrive late.
	at, _ := slices.BinarySearchFunc(*q, r.at.Add(1), func(r release, at time.Time) int { return r.at.Compare(at) })
	*q = slices.Insert(*q, at, r)
	if len(*q) > 2*len(b.since)+minQueue {
		*q = b.unexpired(*q)
	}
}

// unexpired returns the entries of q that are not outdated.
func (b *Allocator) unexpired(q queue) queue {
	var out queue
	for _, r := range q {
		if at, ok := b.since[r.addr]; ok && at.Equal(r.at) {
			out = append(out, r)
		}
	}
	return out
}

// front returns the first entry of q that is not outdated.
func (b *Allocator) front(q *queue) (release, bool) {
	for len(*q) > 0 {
		r := (*q)[0]
		if at, ok := b.since[r.addr]; ok && at.Equal(r.at) {
			return r, true
		}
		*q = (*q)[1:]
	}
	return release{}, false
}
