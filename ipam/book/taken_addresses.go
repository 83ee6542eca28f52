package book

import (
	"maps"
	"net/netip"
	"slices"
	"time"
)

// Order is the order in which free addresses are chosen.
type Order int

const (
	// Lowest chooses the lowest address, but first one that was released only moments ago.
	Lowest Order = iota
	// InTurn chooses the next address after the last: other hosts may not know yet that an
	// address is free.
	InTurn
	// OwnFirst chooses addresses released on this host first, however long ago, and then as
	// InTurn does: hosts that share a pool would all try the lowest address at once.
	OwnFirst
)

// QuarantineRemote is the Quarantine of a pool in which only addresses released by other hosts are quarantined. On one
// host, the MAC address follows the address, so neighbor entries stay valid.
const QuarantineRemote time.Duration = -1

// defaultQuarantine is the quarantine of those addresses. Neighbors forget an address within a minute or so
// (Linux: base_reachable_time and gc_stale_time).
const defaultQuarantine = 60 * time.Second

// Rules are the user's settings for a pool.
type Rules struct {
	Quarantine time.Duration // of a released address, or QuarantineRemote
	// Keep is how long a name keeps an address after its release; negative:
	// until the pool needs it.
	Keep     time.Duration
	Reserved map[string]netip.Addr // by name
}

func (r Rules) quarantine() time.Duration {
	if r.Quarantine > 0 {
		return r.Quarantine
	}
	return defaultQuarantine
}

// Book holds the state of the addresses of one pool. [New] creates it.
type Book struct {
	order   Order
	rules   Rules
	started time.Time

	taken                 set
	heldBack, unavailable set // unavailable: taken or held back
	owners                map[netip.Addr]string
	chosen                set // taken addresses that were chosen here
	doubtful              set // taken addresses that may be granted once more
	old                   set // addresses taken since before the book was created
	cursor                netip.Addr

	byName map[string]*Binding
	byAddr map[netip.Addr]*Binding
	// since holds the release times of held-back addresses. Those kept for a name are in the queue kept, the others in
	// quarantined.
	since             map[netip.Addr]time.Time
	kept, quarantined queue
	releases          []Release // in order of release

	assigned Table[time.Time]    // to containers of this host; a gateway has no entry
	awaited  Table[*waiting]     // addresses whose endpoints are awaited
	last     *waiting            // of awaited, the one set last
	ours     map[netip.Addr]bool // assigned addresses that an endpoint of weft's has or had
}

// New returns an empty book. started is the time when the process started.
func New(o Order, started time.Time) *Book {
	return &Book{
		order: o, started: started, owners: map[netip.Addr]string{},
		byName: map[string]*Binding{}, byAddr: map[netip.Addr]*Binding{}, since: map[netip.Addr]time.Time{},
		ours: map[netip.Addr]bool{},
	}
}

// Taken reports whether an address is taken.
func (b *Book) Taken(a netip.Addr) bool { return b.taken.has(a) }

// Len returns the number of taken addresses.
func (b *Book) Len() uint64 { return b.taken.len() }

// Used returns the addresses that are taken or reserved and, if heldBack is set, also those in quarantine or kept for a
// name. is4 is the family of the pool.
func (b *Book) Used(is4, heldBack bool) []netip.Addr {
	if heldBack {
		return b.unavailable.list(is4)
	}
	return slices.AppendSeq(b.taken.list(is4), maps.Keys(b.owners))
}

// Within returns the number of taken addresses from first to last.
func (b *Book) Within(first, last netip.Addr) uint64 { return b.taken.within(first, last) }

// Take marks an address as taken. If it is held back, it still is after it is freed.
func (b *Book) Take(a netip.Addr) {
	b.taken.add(a)
	b.unavailable.add(a)
}

// TakeOld marks an address as taken since before the book was created.
func (b *Book) TakeOld(a netip.Addr) {
	b.Take(a)
	b.old.add(a)
}

// Old reports whether an address has been taken since before the book was created.
func (b *Book) Old(a netip.Addr) bool { return b.old.has(a) }

// Chose notes that a taken address was chosen here.
func (b *Book) Chose(a netip.Addr) { b.chosen.add(a) }

// Free marks an address as free, as if it had never been taken. See [Book.Return].
func (b *Book) Free(a netip.Addr) {
	b.Unassign(a)
	b.taken.remove(a)
	b.chosen.remove(a)
	b.doubtful.remove(a)
	if !b.heldBack.has(a) {
		b.unavailable.remove(a)
	}
}

// Doubt allows each taken address to be granted once more.
func (b *Book) Doubt() { b.doubtful = b.taken.clone() }

// DoubtSome is like Doubt, but only for the container addresses for which match returns true.
func (b *Book) DoubtSome(match func(netip.Addr) bool) {
	for a := range b.assigned.All {
		if match(a) {
			b.doubtful.add(a)
		}
	}
}

// Confirm ends the doubt about an address, and reports whether it was in doubt; see [Book.Doubt].
func (b *Book) Confirm(a netip.Addr) bool { return b.doubtful.remove(a) }

// NextDoubtful confirms and returns the first address in doubt that may be chosen.
func (b *Book) NextDoubtful(s Search) (netip.Addr, bool) {
	if b.doubtful.len() == 0 {
		return netip.Addr{}, false
	}
	for a := s.First; a.IsValid() && !s.Last.Less(a); a = a.Next() {
		if !s.Skip(a) && b.doubtful.remove(a) {
			return a, true
		}
	}
	return netip.Addr{}, false
}
