package allocator

import (
	"maps"
	"net/netip"
	"slices"
	"time"
)

// Order is the order in which free addresses are chosen.
type Order int

const (
	// Lowest chooses the lowest free address, but prefers one that was released only moments ago.
	Lowest Order = iota
	// InTurn chooses addresses round-robin, because other hosts may not know yet that a released address is free.
	InTurn
	// OwnFirst chooses addresses released on this host first, however long ago, and then as
	// InTurn does: hosts that share a pool would all try the lowest address at once.
	OwnFirst
)

// QuarantineRemote is the Quarantine of a pool in which only addresses released by other hosts are quarantined. On one
// host, the MAC address follows the address, so neighbor entries stay valid.
const QuarantineRemote time.Duration = -1

// defaultQuarantine is how long an address is quarantined if the pool sets no duration. Neighbor caches drop an address
// within a minute or so (Linux: base_reachable_time and gc_stale_time).
const defaultQuarantine = 60 * time.Second

// Rules are the user's settings for a pool.
type Rules struct {
	Quarantine time.Duration // how long a released address waits before reuse, or QuarantineRemote
	// Keep is how long a name keeps an address after its release. A negative value means until the pool needs the
	// address.
	Keep     time.Duration
	Reserved map[string]netip.Addr // the reserved addresses by container name
}

func (r Rules) quarantine() time.Duration {
	if r.Quarantine > 0 {
		return r.Quarantine
	}
	return defaultQuarantine
}

// Allocator is the allocator of one pool: it holds the state of the pool's addresses. [New] creates it.
type Allocator struct {
	// IsGenerated reports whether a name is generated, and so ends with its container. Such names lose their addresses
	// first. It may be nil.
	IsGenerated func(name string) bool

	order   Order
	rules   Rules
	started time.Time

	taken                 set
	heldBack, unavailable set // unavailable is the union of taken and heldBack
	owners                map[netip.Addr]string
	chosen                set // taken addresses that this host chose automatically
	doubtful              set // taken addresses that may be granted once more
	old                   set // addresses taken since before this Allocator was created
	cursor                netip.Addr

	byName map[string]*Binding
	byAddr map[netip.Addr]*Binding
	// since holds the release times of held-back addresses. Addresses that are bound to a name are also in the bound
	// queue, and the others in the quarantined queue.
	since              map[netip.Addr]time.Time
	bound, quarantined queue
	releases           []Release // the recently released addresses, in order of release

	assigned Table[time.Time]    // when each address was assigned to a container of this host; gateways have no entry
	awaited  Table[*waiting]     // addresses whose endpoints are awaited
	last     *waiting            // the value last stored in awaited, shared by equal entries
	ours     map[netip.Addr]bool // assigned addresses that an endpoint of weft's has or had
}

// New returns an empty allocator. started is the time when the process started.
func New(o Order, started time.Time) *Allocator {
	return &Allocator{
		order: o, started: started, owners: map[netip.Addr]string{},
		byName: map[string]*Binding{}, byAddr: map[netip.Addr]*Binding{}, since: map[netip.Addr]time.Time{},
		ours: map[netip.Addr]bool{},
	}
}

// Taken reports whether an address is taken.
func (al *Allocator) Taken(a netip.Addr) bool { return al.taken.has(a) }

// Len returns the number of taken addresses.
func (al *Allocator) Len() uint64 { return al.taken.len() }

// Used returns the addresses that are taken or reserved and, if heldBack is set, also those in quarantine or bound to a
// name. is4 is the family of the pool.
func (al *Allocator) Used(is4, heldBack bool) []netip.Addr {
	if heldBack {
		return al.unavailable.list(is4)
	}
	return slices.AppendSeq(al.taken.list(is4), maps.Keys(al.owners))
}

// Within returns the number of taken addresses from first to last.
func (al *Allocator) Within(first, last netip.Addr) uint64 { return al.taken.within(first, last) }

// Take marks an address as taken (allocated). If the address is held back, it stays so after it is freed.
func (al *Allocator) Take(a netip.Addr) {
	al.taken.add(a)
	al.unavailable.add(a)
}

// TakeOld marks an address as taken since before this Allocator was created.
func (al *Allocator) TakeOld(a netip.Addr) {
	al.Take(a)
	al.old.add(a)
}

// Old reports whether an address has been taken since before this Allocator was created.
func (al *Allocator) Old(a netip.Addr) bool { return al.old.has(a) }

// Chose records that this host chose a taken address automatically.
func (al *Allocator) Chose(a netip.Addr) { al.chosen.add(a) }

// Free marks an address as free, as if it had never been taken. See [Allocator.Return].
func (al *Allocator) Free(a netip.Addr) {
	al.Unassign(a)
	al.taken.remove(a)
	al.chosen.remove(a)
	al.doubtful.remove(a)
	if !al.heldBack.has(a) {
		al.unavailable.remove(a)
	}
}

// Doubt marks all taken addresses as in doubt, which allows each to be granted once more.
func (al *Allocator) Doubt() { al.doubtful = al.taken.clone() }

// DoubtSome is like Doubt, but only for the container addresses for which match returns true.
func (al *Allocator) DoubtSome(match func(netip.Addr) bool) {
	for a := range al.assigned.All {
		if match(a) {
			al.doubtful.add(a)
		}
	}
}

// InDoubt reports whether an address may be granted once more; see [Allocator.Doubt].
func (al *Allocator) InDoubt(a netip.Addr) bool { return al.doubtful.has(a) }

// Confirm ends the doubt about an address, and reports whether it was in doubt; see [Allocator.Doubt].
func (al *Allocator) Confirm(a netip.Addr) bool { return al.doubtful.remove(a) }

// NextDoubtful confirms and returns the first address in doubt that may be chosen.
func (al *Allocator) NextDoubtful(s Search) (netip.Addr, bool) {
	if al.doubtful.len() == 0 {
		return netip.Addr{}, false
	}
	for a := s.First; a.IsValid() && !s.Last.Less(a); a = a.Next() {
		if !s.Skip(a) && al.doubtful.remove(a) {
			return a, true
		}
	}
	return netip.Addr{}, false
}
