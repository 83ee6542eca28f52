package allocator

import (
	"net/netip"
	"time"

	"go4.org/netipx"
)

// Search says which free addresses may be chosen.
type Search struct {
	First, Last netip.Addr
	Skip        func(netip.Addr) bool // Skip reports whether another host is known to have an address
	// Jump returns the next address after a skipped one that may be chosen, or the zero address. It may be nil if Skip
	// excludes only single addresses, not whole ranges.
	Jump   func(netip.Addr) netip.Addr
	Lowest bool // Lowest starts the search at the lowest address, whatever was chosen before
	// Again means that the request may come from a container that released an address only moments ago.
	Again bool
	// Preferred has ranges that are searched first, each from its lowest address.
	Preferred []netipx.IPRange
}

// Next returns the next free address that is not held back, if there is one.
func (al *Allocator) Next(s Search, now time.Time) (netip.Addr, bool) {
	if s.Again {
		if a, ok := al.nextRecent(s, now); ok {
			return a, true
		}
	}
	if a, ok := al.nextPreferred(s); ok {
		return a, true
	}
	from := al.cursor
	if s.Lowest || !from.IsValid() || from.Less(s.First) || s.Last.Less(from) {
		from = s.First
	}
	if a, ok := al.free(from, s.Last, s); ok || from == s.First {
		return a, ok
	}
	return al.free(s.First, from.Prev(), s)
}

// nextPreferred returns the first free address in the preferred ranges of a search.
func (al *Allocator) nextPreferred(s Search) (netip.Addr, bool) {
	for _, r := range s.Preferred {
		first, last := r.From(), r.To()
		if first.Less(s.First) {
			first = s.First
		}
		if s.Last.Less(last) {
			last = s.Last
		}
		if last.Less(first) {
			continue
		}
		if a, ok := al.free(first, last, s); ok {
			return a, true
		}
	}
	return netip.Addr{}, false
}

// Available reports whether an address is neither taken nor held back.
func (al *Allocator) Available(a netip.Addr) bool { _, ok := al.unavailable.next(a, a); return ok }

func (al *Allocator) free(first, last netip.Addr, s Search) (netip.Addr, bool) {
	jump := s.Jump
	if jump == nil {
		jump = netip.Addr.Next
	}
	for {
		a, ok := al.unavailable.next(first, last)
		if !ok || !s.Skip(a) {
			return a, ok
		}
		if first = jump(a); last.Less(first) || !first.IsValid() {
			return netip.Addr{}, false
		}
	}
}

// Skipped returns the number of free addresses that a search skips.
func (al *Allocator) Skipped(s Search) (n int) {
	mine := Search{Skip: func(a netip.Addr) bool { return !s.Skip(a) }}
	for first := s.First; first.IsValid() && !s.Last.Less(first); n++ {
		a, ok := al.free(first, s.Last, mine)
		if !ok {
			break
		}
		first = a.Next()
	}
	return n
}

// Advance makes the next search start after an address, unless the order is Lowest. undo reverts that, unless Advance
// was called again since.
func (al *Allocator) Advance(a netip.Addr) (undo func()) {
	if al.order == Lowest {
		return func() {}
	}
	before, after := al.cursor, a.Next()
	al.cursor = after
	return func() {
		if al.cursor == after {
			al.cursor = before
		}
	}
}
