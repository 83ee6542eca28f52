package etcdclaims

import (
	"errors"
	"maps"
	"math"
	"net/netip"
	"slices"
	"time"

	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/internal/poolconfig"
)

// Pool is the address pool whose claims a [Book] caches. Its lock guards the Book, and is held during all calls.
type Pool interface {
	// Postpone defers an event until the pending write of an address ends. It returns false if no write is pending.
	Postpone(a netip.Addr, news func()) bool
	// Check writes this host's claim to an address again, unless it exists.
	Check(a netip.Addr)
	// Stray releases an address that this host should not have.
	Stray(a netip.Addr)
	// Lost reports that another host has an address that a container of this host has, too.
	Lost(a netip.Addr, h Held)
}

// Cache is this host's cache of the claims in a pool. It has three sources: the host's own writes, which are certain;
// events about the writes of other hosts, which are late; and rejected writes. An event about an address of this host
// that is older than its own write is ignored. Everything else may be wrong for a while without harm, because the write
// to the store decides.
//
// All methods are called with the pool's lock held. A nil Cache has no claims.
type Cache struct {
	pool   Pool
	host   *Client
	book   *allocator.Allocator
	terms  *poolconfig.Config
	now    func() time.Time
	mine   map[netip.Addr]uint64 // this host's claims, with their revisions
	others map[netip.Addr]Held   // all other taken addresses, including gateways
	// released has the claims that this host has released, until the event of the release arrives.
	released map[netip.Addr]releasedClaim
}

// releasedClaim is a claim that this host has released.
type releasedClaim struct {
	rev            uint64 // the revision of the claim
	watchRestarted bool   // whether a new watch has begun since
}

// Book returns an empty claim cache, which keeps the allocator b and the pool configuration t up to date.
func (s *Client) Book(p Pool, b *allocator.Allocator, t *poolconfig.Config, now func() time.Time) *Cache {
	return &Cache{
		pool: p, host: s, book: b, terms: t, now: now,
		mine: map[netip.Addr]uint64{}, others: map[netip.Addr]Held{}, released: map[netip.Addr]releasedClaim{},
	}
}

// Mine returns the revision of this host's claim to an address, or 0.
func (b *Cache) Mine(a netip.Addr) uint64 {
	if b == nil {
		return 0
	}
	return b.mine[a]
}

// Other returns the claim to an address that is taken by another host, or is a gateway.
func (b *Cache) Other(a netip.Addr) (h Held, ok bool) {
	if b == nil {
		return h, false
	}
	h, ok = b.others[a]
	return h, ok
}

// Others returns the addresses for which Other returns a claim.
func (b *Cache) Others() []netip.Addr {
	if b == nil {
		return nil
	}
	return slices.Collect(maps.Keys(b.others))
}

// Released notes that this host has released an address.
func (b *Cache) Released(a netip.Addr) {
	if rev := b.Mine(a); rev != 0 {
		delete(b.mine, a)
		b.released[a] = releasedClaim{rev: rev}
	}
}

// predatesReleaseLocked reports whether an event is about a claim that this host has released since, or an even older
// one. The pool's lock is held.
func (b *Cache) predatesReleaseLocked(a netip.Addr, rev uint64) bool {
	if released, ok := b.released[a]; ok && rev <= released.rev {
		return true
	}
	delete(b.released, a)
	return false
}

// Wrote notes who has an address after this host's write of a claim.
func (b *Cache) Wrote(a netip.Addr, k allocator.Kind, rev uint64, err error) {
	var held *HeldError
	switch {
	case b == nil:
	case errors.As(err, &held):
		b.markLocked(a, held.Held)
	case err != nil:
		b.takeForLocked(a, Held{}) // the holder is unknown until an event arrives
	case k == allocator.Gateway:
		b.takeForLocked(a, Held{Claim: Claim{Kind: k}, Rev: rev})
	default:
		delete(b.others, a)
		b.mine[a] = rev
	}
}

// Adopt applies the claims in a pool that was just found or joined. It returns those of this host.
func (b *Cache) Adopt(held map[netip.Addr]Held) (ours map[netip.Addr]Held) {
	ours = map[netip.Addr]Held{}
	newest := uint64(0)
	for a, h := range held {
		if b.book.Taken(a) {
			continue // a newer event has arrived
		}
		if h.Host != b.host.ID || h.Kind == allocator.Gateway {
			b.markLocked(a, h)
			continue
		}
		b.book.TakeOld(a)
		b.mine[a], ours[a] = h.Rev, h
		b.adoptBindingLocked(a, h)
		if h.Kind == allocator.Auto && h.Rev > newest {
			newest = h.Rev
			b.book.Advance(a)
		}
	}
	return ours
}

// WatchRestarted notes that the events of this host's earlier releases may never arrive. It forgets a release only at
// the second new watch, because the listing of the first may be older than the release.
func (b *Cache) WatchRestarted() {
	for a, released := range b.released {
		if released.watchRestarted {
			delete(b.released, a)
			continue
		}
		released.watchRestarted = true
		b.released[a] = released
	}
}

// Refresh applies a listing of all claims of the pool, which may be outdated by now.
func (b *Cache) Refresh(held map[netip.Addr]Held) {
	// The listing may be ahead of the watch, which then still brings the events of released claims.
	released := maps.Clone(b.released)
	defer func() { b.released = released }()

	for a := range b.others {
		if _, ok := held[a]; !ok {
			b.Gone(a, math.MaxUint64)
		}
	}
	for a := range b.mine {
		if _, ok := held[a]; !ok {
			b.pool.Check(a) // the claim is lost, or newer than the listing
		}
	}
	newest := uint64(0)
	for _, h := range held {
		newest = max(newest, h.Rev)
	}
	for _, n := range b.book.Bindings() {
		if _, ok := held[n.Address]; !ok && !b.book.Taken(n.Address) {
			b.Gone(n.Address, newest+1) // the listing cannot contain bindings newer than its newest revision
		}
	}
	for a, h := range held {
		b.Note(a, h)
	}
}

// Note applies a claim to an address.
func (b *Cache) Note(a netip.Addr, h Held) {
	if b.pool.Postpone(a, func() { b.Note(a, h) }) {
		return
	}
	if b.predatesReleaseLocked(a, h.Rev) {
		return
	}
	own, mine := b.mine[a]
	ours := h.Host == b.host.ID && h.Kind != allocator.Gateway
	switch {
	case mine && h.Rev < own:
	case mine && ours:
		b.mine[a] = h.Rev
		b.adoptBindingLocked(a, h) // another host may have dropped the name
	case mine && h.Kind == allocator.Bound: // a release that had timed out was committed after all
		b.pool.Check(a)
	case ours && b.host.late(h):
		b.pool.Stray(a)
	default:
		b.Lose(a, h)
	}
}

// Lose notes that another host has an address, perhaps one that this host had.
func (b *Cache) Lose(a netip.Addr, h Held) {
	if b.mine[a] != 0 {
		delete(b.mine, a)
		b.pool.Lost(a, h)
	}
	b.markLocked(a, h)
}

// markLocked records that an address belongs to another host, or is bound to a name. A reserved address
// is bound to no other name. The host that reserved it may have died before it deleted the old
// claim, which is replaced when the address is assigned to the name that it is reserved for. The pool's lock is held.
func (b *Cache) markLocked(a netip.Addr, h Held) {
	b.book.Unassign(a)
	if h.Kind != allocator.Bound {
		b.takeForLocked(a, h)
		return
	}
	delete(b.others, a)
	b.terms.DropGateway(a)
	b.book.Free(a)
	b.adoptBindingLocked(a, h)
}

// takeForLocked marks an address as taken by another host, or as a gateway. The pool's lock is held.
func (b *Cache) takeForLocked(a netip.Addr, h Held) {
	b.book.EndHold(a)
	b.book.Take(a)
	b.others[a] = h
	b.adoptBindingLocked(a, h)
	b.terms.DropGateway(a)
	if h.Kind == allocator.Gateway {
		b.terms.SetGateway(a, h.Rev)
	}
}

// adoptBindingLocked copies the name binding in a claim to the allocator. The pool's lock is held.
func (b *Cache) adoptBindingLocked(a netip.Addr, h Held) {
	b.book.AdoptBinding(a, allocator.Binding{Name: h.Owner, Released: h.Released, Rev: h.Rev})
}

// Gone applies the deletion of a claim at a revision.
func (b *Cache) Gone(a netip.Addr, at uint64) {
	if b.pool.Postpone(a, func() { b.Gone(a, at) }) {
		return
	}
	if b.predatesReleaseLocked(a, at) {
		return
	}
	if h, ok := b.others[a]; ok && at < h.Rev {
		return
	} else if ok {
		delete(b.others, a)
		b.terms.DropGateway(a)
		if h.Kind == allocator.Gateway {
			b.book.Free(a)
		} else {
			b.book.ReturnRemote(a, b.now())
		}
		return
	}
	own, mine := b.mine[a]
	n := b.book.At(a)
	switch {
	case mine && own < at:
		b.pool.Check(a)
	case !mine && n.Name != "" && n.Rev < at:
		b.book.Unbind(a)
	}
}
