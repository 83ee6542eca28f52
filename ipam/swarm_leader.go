package ipam

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/weftnet/weft/internal/swarm"
	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/space"
)

// epoch tracks the period in which this host leads a swarm and runs its allocator. While another host leads, this host
// misses all releases. But a new allocator repeats all pools and addresses that it knows before it requests others.
// Whatever it has not repeated is unconfirmed, and may be reassigned.
type epoch struct {
	elected atomic.Bool // this host has become leader, and the pools are not marked yet

	mu sync.Mutex // held while pools are marked or confirmed; it guards no field
}

// Elected notes that a swarm allocator was started on this host. It returns at once. It must not be called for an
// allocator that is already running, because that allocator does not repeat its requests.
func (i *IPAM) Elected() { i.epoch.elected.Store(true) }

// confirm notes that the swarm allocator has requested a pool. It waits for no other request, so a request that runs
// into its deadline has still confirmed its pool.
func (i *IPAM) confirm(k space.Pool) {
	if !k.Global() {
		return
	}
	known := i.global()
	i.epoch.mu.Lock()
	defer i.epoch.mu.Unlock()
	if i.epoch.elected.Swap(false) {
		for _, p := range known {
			p.unconfirm()
		}
	}
	if p := i.pool(k); p != nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.unconfirmed = false
	}
}

// global returns the allocator's pools. Since 25.0, an engine outside a swarm also takes pools for
// its own networks from the global space; no allocator knows those.
//
// Upstream: Docker 29.6.0: daemon/libnetwork/network.go, deriveAddressSpace.
func (i *IPAM) global() []*pool {
	return slices.DeleteFunc(i.poolsWhere(func(k space.Pool) bool { return k.Global() }), func(p *pool) bool {
		id, held := i.holder(p.Pool)
		return held && !swarm.IsNetwork(id)
	})
}

func (p *pool) unconfirm() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.unconfirmed = true
	p.Doubt()
}

// displaceLocked makes room for a new pool: it drops the unconfirmed pools that overlap it, unless a confirmed one does
// too. The caller holds the changes lock.
func (i *IPAM) displaceLocked(ctx context.Context, k space.Pool) error {
	var gone []*pool
	for _, p := range i.overlaps(k) {
		p.mu.Lock()
		unconfirmed := p.unconfirmed
		p.mu.Unlock()
		if !unconfirmed {
			return suggestTenant(k, i.inUse(k.Prefix, p))
		}
		gone = append(gone, p)
	}
	for _, p := range gone {
		i.log.WithField("pool", p.Prefix.String()).Info("dropped the pool: the swarm's allocator no longer knows it")
		if err := i.dropLocked(ctx, p); err != nil {
			i.queueCleanup(cleanup{pool: p})
			return err
		}
	}
	return nil
}

// pickUnconfirmedLocked picks an address to free, among those that may be chosen and for which lost returns true, and
// marks it as busy; p.mu is held. The allocator, or the engine after a crash, has confirmed the pool, but has not named
// the address. The gateway is never picked: it belongs to the network, not to a task.
func (p *pool) pickUnconfirmedLocked(id space.ID, lost func(netip.Addr) bool) (netip.Addr, *busy) {
	if p.unconfirmed {
		return netip.Addr{}, nil
	}
	first, last := id.Auto()
	a, ok := p.NextDoubtful(allocator.Search{First: first, Last: last, Skip: func(a netip.Addr) bool {
		return p.IsGateway(a) || p.busy[a] != nil || p.heldRemotelyLocked(a) || !lost(a)
	}})
	if !ok {
		return a, nil
	}
	b := p.beginWriteLocked(a)
	return a, b
}
