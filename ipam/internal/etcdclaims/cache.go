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

// Pool is the address pool whose claims a [Cache] caches. Its lock guards the Cache, and is held during all calls.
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
	pool      Pool
	client    *Client
	allocator *allocator.Allocator
	config    *poolconfig.Config
	now       func() time.Time
	mine      map[netip.Addr]uint64 // this host's claims, with their revisions
	others    map[netip.Addr]Held   // all other taken addresses, including gateways
	// released has the claims that this host has released, until the event of the release arrives.
	released map[netip.Addr]releasedClaim
}

// releasedClaim is a claim that this host has released.
type releasedClaim struct {
	rev            uint64 // the revision of the claim
	watchRestarted bool   // whether a new watch has begun since
}

// NewCache returns an empty claim cache, which keeps the allocator and the pool configuration up to date.
func (cl *Client) NewCache(p Pool, al *allocator.Allocator, config *poolconfig.Config, now func() time.Time) *Cache {
	return &Cache{
		pool: p, client: cl, allocator: al, config: config, now: now,
		mine: map[netip.Addr]uint64{}, others: map[netip.Addr]Held{}, released: map[netip.Addr]releasedClaim{},
	}
}

// Mine returns the revision of this host's claim to an address, or 0.
func (c *Cache) Mine(a netip.Addr) uint64 {
	if c == nil {
		return 0
	}
	return c.mine[a]
}

// Other returns the claim to an address that is taken by another host, or is a gateway.
func (c *Cache) Other(a netip.Addr) (h Held, ok bool) {
	if c == nil {
		return h, false
	}
	h, ok = c.others[a]
	return h, ok
}

// Others returns the addresses for which Other returns a claim.
func (c *Cache) Others() []netip.Addr {
	if c == nil {
		return nil
	}
	return slices.Collect(maps.Keys(c.others))
}

// Released notes that this host has released an address.
func (c *Cache) Released(a netip.Addr) {
	if rev := c.Mine(a); rev != 0 {
		delete(c.mine, a)
		c.released[a] = releasedClaim{rev: rev}
	}
}

// predatesReleaseLocked reports whether an event is about a claim that this host has released since, or an even older
// one. The pool's lock is held.
func (c *Cache) predatesReleaseLocked(a netip.Addr, rev uint64) bool {
	if released, ok := c.released[a]; ok && rev <= released.rev {
		return true
	}
	delete(c.released, a)
	return false
}

// Wrote notes who has an address after this host's write of a claim.
func (c *Cache) Wrote(a netip.Addr, k allocator.Kind, rev uint64, err error) {
	var held *HeldError
	switch {
	case c == nil:
	case errors.As(err, &held):
		c.markLocked(a, held.Held)
	case err != nil:
		c.takeForLocked(a, Held{}) // the holder is unknown until an event arrives
	case k == allocator.Gateway:
		c.takeForLocked(a, Held{Kind: k, Rev: rev})
	default:
		delete(c.others, a)
		c.mine[a] = rev
	}
}

// Adopt applies the claims in a pool that was just found or joined. It returns those of this host.
func (c *Cache) Adopt(held map[netip.Addr]Held) (ours map[netip.Addr]Held) {
	ours = map[netip.Addr]Held{}
	newest := uint64(0)
	for a, h := range held {
		if c.allocator.Taken(a) {
			continue // a newer event has arrived
		}
		if h.Host != c.client.ID || h.Kind == allocator.Gateway {
			c.markLocked(a, h)
			continue
		}
		c.allocator.TakeOld(a)
		c.mine[a], ours[a] = h.Rev, h
		c.adoptBindingLocked(a, h)
		if h.Kind == allocator.Auto && h.Rev > newest {
			newest = h.Rev
			c.allocator.Advance(a)
		}
	}
	return ours
}

// WatchRestarted notes that the events of this host's earlier releases may never arrive. It forgets a release only at
// the second new watch, because the listing of the first may be older than the release.
func (c *Cache) WatchRestarted() {
	for a, released := range c.released {
		if released.watchRestarted {
			delete(c.released, a)
			continue
		}
		released.watchRestarted = true
		c.released[a] = released
	}
}

// Refresh applies a listing of all claims of the pool, which may be outdated by now.
func (c *Cache) Refresh(held map[netip.Addr]Held) {
	// The listing may be ahead of the watch, which then still brings the events of released claims.
	released := maps.Clone(c.released)
	defer func() { c.released = released }()

	for a := range c.others {
		if _, ok := held[a]; !ok {
			c.Gone(a, math.MaxUint64)
		}
	}
	for a := range c.mine {
		if _, ok := held[a]; !ok {
			c.pool.Check(a) // the claim is lost, or newer than the listing
		}
	}
	newest := uint64(0)
	for _, h := range held {
		newest = max(newest, h.Rev)
	}
	for _, n := range c.allocator.Bindings() {
		if _, ok := held[n.Address]; !ok && !c.allocator.Taken(n.Address) {
			c.Gone(n.Address, newest+1) // the listing cannot contain bindings newer than its newest revision
		}
	}
	for a, h := range held {
		c.Note(a, h)
	}
}

// Note applies a claim to an address.
func (c *Cache) Note(a netip.Addr, h Held) {
	if c.pool.Postpone(a, func() { c.Note(a, h) }) {
		return
	}
	if c.predatesReleaseLocked(a, h.Rev) {
		return
	}
	own, mine := c.mine[a]
	ours := h.Host == c.client.ID && h.Kind != allocator.Gateway
	switch {
	case mine && h.Rev < own:
	case mine && ours:
		c.mine[a] = h.Rev
		c.adoptBindingLocked(a, h) // another host may have dropped the name
	case mine && h.Kind == allocator.Bound: // a release that had timed out was committed after all
		c.pool.Check(a)
	case ours && c.client.late(h):
		c.pool.Stray(a)
	default:
		c.Lose(a, h)
	}
}

// Lose notes that another host has an address, perhaps one that this host had.
func (c *Cache) Lose(a netip.Addr, h Held) {
	if c.mine[a] != 0 {
		delete(c.mine, a)
		c.pool.Lost(a, h)
	}
	c.markLocked(a, h)
}

// markLocked records that an address belongs to another host, or is bound to a name. A reserved address
// is bound to no other name. The host that reserved it may have died before it deleted the old
// claim, which is replaced when the address is assigned to the name that it is reserved for. The pool's lock is held.
func (c *Cache) markLocked(a netip.Addr, h Held) {
	c.allocator.Unassign(a)
	if h.Kind != allocator.Bound {
		c.takeForLocked(a, h)
		return
	}
	delete(c.others, a)
	c.config.DropGateway(a)
	c.allocator.Free(a)
	c.adoptBindingLocked(a, h)
}

// takeForLocked marks an address as taken by another host, or as a gateway. The pool's lock is held.
func (c *Cache) takeForLocked(a netip.Addr, h Held) {
	c.allocator.EndHold(a)
	c.allocator.Take(a)
	c.others[a] = h
	c.adoptBindingLocked(a, h)
	c.config.DropGateway(a)
	if h.Kind == allocator.Gateway {
		c.config.SetGateway(a, h.Rev)
	}
}

// adoptBindingLocked copies the name binding in a claim to the allocator. The pool's lock is held.
func (c *Cache) adoptBindingLocked(a netip.Addr, h Held) {
	c.allocator.AdoptBinding(a, allocator.Binding{Name: h.Owner, Released: h.Released, Rev: h.Rev})
}

// Gone applies the deletion of a claim at a revision.
func (c *Cache) Gone(a netip.Addr, at uint64) {
	if c.pool.Postpone(a, func() { c.Gone(a, at) }) {
		return
	}
	if c.predatesReleaseLocked(a, at) {
		return
	}
	if h, ok := c.others[a]; ok && at < h.Rev {
		return
	} else if ok {
		delete(c.others, a)
		c.config.DropGateway(a)
		if h.Kind == allocator.Gateway {
			c.allocator.Free(a)
		} else {
			c.allocator.ReturnRemote(a, c.now())
		}
		return
	}
	own, mine := c.mine[a]
	n := c.allocator.At(a)
	switch {
	case mine && own < at:
		c.pool.Check(a)
	case !mine && n.Name != "" && n.Rev < at:
		c.allocator.Unbind(a)
	}
}
