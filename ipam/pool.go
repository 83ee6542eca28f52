package ipam

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"github.com/weftnet/weft/internal/generatedname"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/internal/divided"
	"github.com/weftnet/weft/ipam/internal/etcdclaims"
	"github.com/weftnet/weft/ipam/internal/pins"
	"github.com/weftnet/weft/ipam/internal/poolconfig"
	"github.com/weftnet/weft/ipam/internal/prefetch"
	"github.com/weftnet/weft/ipam/internal/records"
	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/poolstatus"
	"github.com/weftnet/weft/ipam/space"
)

// pool is one subnet of one space.
type pool struct {
	// These fields are set before the pool is in use. The first three have their own locks.
	blocks     *divided.Ledger // the address blocks of the hosts; nil outside divided spaces
	prefetched *prefetch.Pool  // the prefetched addresses; nil without an address server
	pins       *pins.Table     // the pinned addresses of all pools
	// routed means that the subnet was chosen although a route of the host covers it.
	routed bool

	// mu guards the fields below. Only Config.Pool and the pointers claims and leases, which never change, may be read
	// without it.
	mu sync.Mutex
	poolconfig.Config
	*allocator.Allocator
	claims *etcdclaims.Cache // the cache of all hosts' address claims; nil outside shared spaces
	leases *leases.Table     // the lease table; nil without a DHCP server
	unsure bool              // writing the pool's record failed, so the disk may differ from memory
	// parents has the LAN interfaces of the pool's networks, as of the last request for an address.
	parents []string
	grant   poolGrant
	// lastAddress is the address that was assigned last, and lastID the pool ID in its request.
	lastAddress netip.Addr
	lastID      space.ID
	// changes has the containers that did not get the address of their name, by their new address.
	changes map[netip.Addr]poolstatus.AddressChange
	// busy holds the addresses that are being written. All of them are taken.
	busy map[netip.Addr]*busy
	// repeated has the auxiliary addresses that the engine has requested since it requested a shared pool again; it is
	// nil until then.
	repeated map[netip.Addr]bool
	// adopted means that a network requested the pool when it already existed, and so gets the existing gateway. The
	// network either took over a pool without a network, or is a swarm network, which survives a crash.
	adopted bool
	// unconfirmed means that this host's swarm allocator has not requested the pool since this host became leader.
	// Addresses that the allocator has not requested stay in doubt even after it confirms the pool.
	unconfirmed bool
	// found means that the pool's record was lost, and an address request restored the pool without its options, or a
	// restore of its network failed halfway. The next restore takes it over.
	found     bool
	releasing bool // the whole pool will be deleted
	closed    bool // no more addresses are assigned; the pool will be deleted
}

// newPool returns a pool without addresses.
func (i *IPAM) newPool(t poolconfig.Config) *pool {
	p := &pool{
		Allocator: allocator.New(order(t.Pool), i.started), Config: t, busy: map[netip.Addr]*busy{}, parents: i.parentsOf(t.Pool), pins: i.pins,
	}
	p.changes = map[netip.Addr]poolstatus.AddressChange{}
	p.IsGenerated = generatedname.Match
	p.grant.at = i.started
	p.Rule(p.Rules())
	if p.Shared() {
		p.claims = i.shared.NewCache(owner{p, i}, p.Allocator, &p.Config, i.clock)
	}
	if p.Divided() {
		p.blocks = i.divided.Ledger(p.Pool)
		p.blocks.Serve(owner{p, i}, p.Allocator, &p.Config)
	}
	if p.Options.Server.URL != "" {
		p.prefetched = i.prefetch.Serve(p.Pool, owner{p, i})
	}
	if link := p.DHCP(); link != "" {
		p.leases = i.dhcp.NewTable(owner{p, i}, link, p.String(), p.Prefix, p.Options.FallbackIn(p.Prefix))
		p.leases.Fallback = p.WithRange(p.Options.FallbackRange(p.Prefix))
		p.leases.DualStack = func() bool { return i.isDualStack(p) }
	}
	return p
}

func (i *IPAM) clock() time.Time { return i.now() } // clock reads i.now at each call, because tests replace i.now

// order returns the order in which addresses of a pool are chosen.
func order(k space.Pool) allocator.Order {
	switch {
	case k.Global():
		return allocator.InTurn
	case k.Shared():
		return allocator.OwnFirst
	}
	return allocator.Lowest
}

func (p *pool) open() bool {
	if p == nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.closed
}

// lacks reports whether an ID names a range that could be added to the pool, but is not part of it yet.
func (p *pool) lacks(id space.ID) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.Lacks(id.Sub) && p.DraftFor(id).Lacks(id.Sub) // the first check saves most requests the copy that DraftFor makes
}

// owner adapts a pool to the Pool interfaces of the packages etcdclaims, divided, leases and prefetch.
type owner struct {
	*pool
	in *IPAM
}

func (p owner) Lock() { p.mu.Lock() }

func (p owner) Unlock() { p.mu.Unlock() }

// Forget deletes the records of names whose addresses belong to another host now.
func (p owner) Forget(ctx context.Context, lost []allocator.Binding) {
	p.in.forgetNames(ctx, p.pool, lost)
}

func (p owner) Settled(a netip.Addr) bool { return p.busy[a] == nil && !p.closed }

// Unused returns a function that finds addresses without an endpoint, and marks them for releaseOverdue to free.
func (p owner) Unused() func(netip.Addr) bool {
	unused := p.in.noEndpoint(p.pool)
	return func(a netip.Addr) bool {
		if !p.Since(a).IsZero() || !unused(a) {
			return false
		}
		p.Await(a, p.in.now(), "")
		return true
	}
}

// writePoolLocked writes a draft of the pool's configuration and then applies it. The network with the range fresh
// takes the draft's state; the other networks keep their current state. The same write deletes gateways that no network
// uses any more. The caller holds the changes lock.
func (i *IPAM) writePoolLocked(ctx context.Context, p *pool, draft *poolconfig.Config, fresh netip.Prefix) error {
	var extra, past store.Batch
	var spare []netip.Addr
	if p.Local() {
		p.mu.Lock()
		spare = p.Spare(*draft)
		p.mu.Unlock()
	}
	for _, a := range spare {
		b := i.history.End(p.historyKey(a), i.now())
		past.Delete, past.Set = append(past.Delete, b.Delete...), append(past.Set, b.Set...)
		extra.Delete = append(extra.Delete, records.AddressKey(p.Pool, a))
	}
	extra.Delete, extra.Set = append(extra.Delete, past.Delete...), past.Set
	err := i.authority(p.Pool).savePoolLocked(ctx, draft, extra)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.unsure = err != nil
	if p.unsure {
		return err
	}
	p.Adopt(*draft, fresh)
	for _, a := range spare {
		i.history.Ended(p.historyKey(a))
		if b := p.busy[a]; b == nil || b.queued { // skip a gateway that is already being freed
			p.unmarkLocked(a)
			delete(p.busy, a)
		}
	}
	return nil
}
