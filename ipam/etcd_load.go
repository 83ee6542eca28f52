package ipam

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"time"

	"go4.org/netipx"

	"github.com/weftnet/weft/internal/clock"
	"github.com/weftnet/weft/ipam/internal/etcdclaims"
	"github.com/weftnet/weft/ipam/internal/poolconfig"
	"github.com/weftnet/weft/ipam/internal/records"
	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/ipam/space"
)

// loadShared reads this host's pools in shared spaces, once. Until that succeeds, every request for
// a shared space tries it, and fails with its error. A space with an invalid record is left out.
func (i *IPAM) loadShared(ctx context.Context) error {
	if i.known.Load() {
		return nil
	}
	release, err := i.lockChanges(ctx, atCluster)
	if err != nil {
		return err
	}
	defer release()
	if i.known.Load() {
		return nil
	}
	all, err := i.shared.All(ctx)
	if err != nil {
		return err
	}
	if err := i.shared.Load(ctx); err != nil {
		return err
	}
	for name := range all.Tables {
		i.loadSpaceLocked(all, name)
	}
	for _, p := range i.poolsWhere(space.Pool.Shared) {
		i.rebindLoaded(ctx, p, nil)
	}
	for name, err := range all.Unreadable {
		i.log.WithError(err).Warnf("address space %s cannot be read; the next request for it tries again", name)
	}
	i.mu.Lock()
	i.unreadable = all.Unreadable
	i.mu.Unlock()
	i.known.Store(true)
	// i.known is set before resume runs. So a release that is recorded too late for resume finds i.known set, and
	// proceeds by itself.
	return i.resumeLocked(ctx, i.readable)
}

// loadSpaceLocked adopts this host's pools in one space, or records the error in all.Unreadable. The caller holds the
// changes lock.
func (i *IPAM) loadSpaceLocked(all etcdclaims.View, name string) {
	pools := map[space.Pool]*pool{}
	for prefix, tp := range all.Tables[name].Pools {
		m, ok := tp.Hosts[i.shared.ID]
		if !ok {
			continue
		}
		k := space.Pool{Space: space.Shared(name), Prefix: prefix}
		t, err := poolconfig.Read(k, records.Pool{SubPool: m.SubPool, Ranges: []netipx.IPRange{m.Range}, Options: tp.Options, Reserved: tp.Reserved})
		if err != nil {
			all.Unreadable[name] = fmt.Errorf("pool %s of space %s: %w", prefix, space.Title(name), err)
			return
		}
		p := i.newPool(t)
		i.recall(p)
		p.adoptClaimsLocked(all.Held[k], i.started)
		pools[k] = p
	}
	i.mu.Lock()
	defer i.mu.Unlock()
	maps.Copy(i.pools, pools)
}

// readable reports whether the records of a space were valid.
func (i *IPAM) readable(name string) bool {
	i.mu.RLock()
	defer i.mu.RUnlock()
	return i.unreadable[name] == nil
}

// reread reads a space again whose records were invalid.
func (i *IPAM) reread(ctx context.Context, name string) error {
	release, err := i.lockChanges(ctx, atCluster)
	if err != nil {
		return err
	}
	defer release()
	if i.readable(name) {
		return nil
	}
	all, err := i.shared.All(ctx)
	if err != nil {
		return err
	}
	i.loadSpaceLocked(all, name)
	if err := all.Unreadable[name]; err != nil {
		return err
	}
	i.mu.Lock()
	delete(i.unreadable, name)
	i.mu.Unlock()
	return i.resumeLocked(ctx, func(n string) bool { return n == name })
}

// ensureLoaded makes sure that this host's pools in shared spaces were read, if the pool is in one.
func (i *IPAM) ensureLoaded(ctx context.Context, k space.Pool) error {
	if !k.Shared() {
		return nil
	}
	if err := i.loadShared(ctx); err != nil || i.readable(k.SpaceName()) {
		return err
	}
	return i.reread(ctx, k.SpaceName())
}

// ensureLoadedOrDefer is ensureLoaded for a release, which the engine does not repeat. If it fails, the address, or the
// pool if the address is zero, is recorded for release.
func (i *IPAM) ensureLoadedOrDefer(ctx context.Context, k space.Pool, a netip.Addr) error {
	err := i.ensureLoaded(ctx, k)
	if err == nil {
		return nil
	}
	err = i.shared.Owe(ctx, k, a, err)
	if i.known.Load() && i.readable(k.SpaceName()) {
		return nil
	}
	return err
}

// adoptClaimsLocked adopts the claims in a pool that was just found or joined; p.mu is held, or p is not shared with
// other goroutines yet.
func (p *pool) adoptClaimsLocked(addrs map[netip.Addr]etcdclaims.Held, since time.Time) {
	for a, h := range p.claims.Adopt(addrs) {
		p.Assign(a, clock.FromDate(h.Created, since))
		p.Await(a, since, "") // the process may have died before the address got its endpoint
	}
}

// resumeLocked repeats the releases in these spaces that were pending when the process ended. The caller holds the
// changes lock.
func (i *IPAM) resumeLocked(ctx context.Context, in func(name string) bool) error {
	for _, key := range i.shared.Owed() {
		k, a, ok := etcdclaims.ParseKey(key)
		if ok && !in(k.SpaceName()) {
			continue
		}
		p := i.pool(k)
		if ok && !a.IsValid() && p == nil { // this host left the pool, but some of its claims are still there
			p = i.newPool(poolconfig.New(space.ID{Pool: k}, options.Pool{}))
			i.mu.Lock()
			i.pools[k] = p
			i.mu.Unlock()
		}
		if !ok || p == nil || !i.resumeOne(p, a, key) {
			if err := i.shared.Forget(ctx, key); err != nil {
				return err
			}
		}
	}
	return nil
}

// resumeOne queues one pending release of an address or pool, and reports whether there is anything to release.
func (i *IPAM) resumeOne(p *pool, a netip.Addr, key string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case !a.IsValid():
		p.releasing, p.closed = true, true
		i.queueCleanup(cleanup{pool: p})
	case p.busy[a] != nil: // a write is pending
	case p.claims.Mine(a) != 0 && i.shared.Owes(key): // if the release is no longer pending, a request has just assigned the address again
		i.queueCleanup(p.strayLocked(a))
	default:
		return false
	}
	return true
}

// strayLocked marks an address that this host should not have, and returns its cleanup; p.mu is held, or p is not
// shared with other goroutines yet.
func (p *pool) strayLocked(a netip.Addr) cleanup {
	b := &busy{done: make(chan struct{}), queued: true}
	close(b.done)
	p.Take(a)
	p.busy[a] = b
	return cleanup{pool: p, addr: a, busy: b}
}

// loadClaims adds the other hosts' claims to a new pool, and also this host's claims if its reference to the pool was
// deleted. If that fails, the pool learns of the claims when etcd refuses its writes.
func (i *IPAM) loadClaims(ctx context.Context, p *pool) {
	if held, err := i.shared.Held(ctx, p.Pool); err == nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.adoptClaimsLocked(held, i.now())
	}
}
