package ipam

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"net/netip"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/internal/etcdclaims"
	"github.com/weftnet/weft/ipam/internal/poolconfig"
	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/ipam/space"
)

// follow keeps the view of the cluster up to date until ctx ends.
func (i *IPAM) follow(ctx context.Context) error {
	err := i.feed.Follow(ctx, etcdclaims.Keys, func(list []store.Record) { i.snapshot(ctx, list) }, i.event)
	if ctx.Err() == nil {
		return err
	}
	return nil
}

func (i *IPAM) snapshot(ctx context.Context, list []store.Record) {
	if err := i.loadShared(ctx); err != nil {
		i.log.WithError(err).Warn("the address spaces of the cluster cannot be read; the next request for one tries again")
		return
	}
	all := etcdclaims.Read(list)
	for name, err := range all.Unreadable {
		i.log.WithError(err).Warnf("address space %s cannot be read", name)
	}
	for _, p := range i.poolsWhere(space.Pool.Shared) {
		p.watchRestarted(all.Held[p.Pool])
		if _, ok := all.Tables[p.SpaceName()]; !ok && all.Unreadable[p.SpaceName()] == nil {
			i.noteTable(p.SpaceName(), etcdclaims.Table{})
		}
	}
	for name, t := range all.Tables {
		i.noteTable(name, t)
	}
	for k, addrs := range all.Held {
		for _, h := range addrs {
			i.undoLateWrite(k, h.Host, h.Nonce)
		}
	}
}

func (i *IPAM) event(e store.Event) {
	k, a, ok := etcdclaims.ParseKey(e.Key)
	if !ok {
		return
	}
	if !a.IsValid() {
		if e.Deleted {
			i.noteTable(k.SpaceName(), etcdclaims.Table{})
		} else if t, err := etcdclaims.DecodeTable(e.Record); err == nil {
			i.noteTable(k.SpaceName(), t)
		}
		return
	}
	p := i.pool(k)
	if !p.open() {
		if !e.Deleted {
			h := etcdclaims.Decode(e.Record)
			i.undoLateWrite(k, h.Host, h.Nonce)
		}
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if e.Deleted {
		p.claims.Gone(a, e.Rev)
	} else {
		p.claims.Note(a, etcdclaims.Decode(e.Record))
	}
}

// relist reads the claims of one pool.
func (i *IPAM) relist(ctx context.Context, p *pool) error {
	held, err := i.shared.Held(ctx, p.Pool)
	if err == nil {
		p.refresh(held)
	}
	return err
}

// refresh applies all claims of a pool from a listing, which may be outdated by now.
func (p *pool) refresh(held map[netip.Addr]etcdclaims.Held) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.claims.Refresh(held)
}

// watchRestarted applies the listing with which a new watch begins.
func (p *pool) watchRestarted(held map[netip.Addr]etcdclaims.Held) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.claims.WatchRestarted()
	p.claims.Refresh(held)
}

// Postpone defers an event until the pending write of an address ends.
func (p owner) Postpone(a netip.Addr, deferred func()) bool {
	b := p.busy[a]
	if b != nil {
		b.deferred = deferred
	}
	return b != nil
}

func (p owner) Check(a netip.Addr) { p.in.queueCleanup(cleanup{pool: p.pool, addr: a, restore: true}) }

func (p owner) Stray(a netip.Addr) { p.in.queueCleanup(p.strayLocked(a)) }

func (p owner) Lost(a netip.Addr, h etcdclaims.Held) {
	p.in.log.WithField("pool", p.Prefix.String()).Warnf("address %s %s, but a container of this host has it too", a, &etcdclaims.HeldError{Held: h})
}

// noteTable applies a space's pool table from etcd to this host's pools.
func (i *IPAM) noteTable(name string, t etcdclaims.Table) {
	for _, p := range i.poolsWhere(space.Pool.Shared) {
		tp := t.Pools[p.Prefix]
		switch {
		case p.SpaceName() != name || !p.open():
		case tp == nil || tp.Hosts[i.shared.ID].Nonce == "":
			i.queueCleanup(cleanup{pool: p, restore: true})
		default:
			i.noteAgreed(p, tp)
		}
	}
	for prefix, tp := range t.Pools {
		i.undoLateWrite(space.Pool{Space: space.Shared(name), Prefix: prefix}, i.shared.ID, tp.Hosts[i.shared.ID].Nonce)
	}
}

// undoLateWrite handles an etcd record of a pool that this host does not have, or is about to leave. If the record
// comes from this host's own write of unknown outcome, the host leaves the pool once more.
func (i *IPAM) undoLateWrite(k space.Pool, host, nonce string) {
	if host == i.shared.ID && i.shared.Doubted(nonce) && !i.pool(k).open() {
		p := i.newPool(poolconfig.New(space.ID{Pool: k}, options.Pool{}))
		p.releasing = true
		i.queueCleanup(cleanup{pool: p})
	}
}

// noteAgreed applies the settings that the hosts agreed on.
func (i *IPAM) noteAgreed(p *pool, t *etcdclaims.TablePool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if maps.Equal(p.Options.Raw, t.Options) && maps.Equal(options.Texts(p.Added), t.Reserved) {
		return
	}
	if err := p.Set(t.Options, t.Reserved); err != nil {
		i.log.WithField("pool", p.Prefix.String()).WithError(err).Warn("reading the reservations of other hosts failed")
		return
	}
	if lost := p.Rule(p.Rules()); lost != nil {
		i.queueCleanup(cleanup{pool: p, names: lost})
	}
}

// refreshNameClaim rereads the claim to the address that is bound to or reserved for a request's name. It does so if
// another host seems to have the address, which may have been released just now. It also does so if the request is for
// a different address, because a container of that name may just have started elsewhere.
func (i *IPAM) refreshNameClaim(ctx context.Context, p *pool, r addressRequest) error {
	p.mu.Lock()
	a, _, _ := p.AddressFor(r.name)
	needed := p.heldRemotelyLocked(a) || a.IsValid() && r.want.IsValid() && r.want != a
	p.mu.Unlock()
	if !needed {
		return nil
	}
	h, err := i.shared.Get(ctx, p.Pool, a)
	if err != nil && !errors.Is(err, store.ErrNotFound) {
		return fmt.Errorf("address in pool %s of space %s: %w", p.Prefix, p.SpaceTitle(), err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if err != nil {
		p.claims.Gone(a, math.MaxUint64)
	} else {
		p.claims.Note(a, h)
	}
	return nil
}

// restoreRecord rewrites a record of this host that somebody deleted, or that was lost with the cluster's
// data: containers still use the address.
func (i *IPAM) restoreRecord(ctx context.Context, c cleanup) error {
	p := c.pool
	if !c.addr.IsValid() {
		return i.restorePoolRecord(ctx, p)
	}
	b, owner := p.beginClaimRestore(c.addr)
	if b == nil {
		return nil
	}
	g := etcdclaims.Grant{As: allocator.Explicit, Name: owner}
	if i.driver.Auxiliary(p.Tenant(), p.Prefix)[c.addr] {
		g.As = allocator.Auxiliary
	}
	rev, err := i.shared.Take(ctx, p.Pool, c.addr, g)
	p.mu.Lock()
	defer p.mu.Unlock()
	close(b.done)
	defer p.endWriteLocked(c.addr, b)
	var held *etcdclaims.HeldError
	switch {
	case err == nil:
		p.claims.Wrote(c.addr, allocator.Explicit, rev, nil)
	case errors.As(err, &held) && held.Host == i.shared.ID:
		return nil // the claim was never deleted
	case errors.As(err, &held):
		p.claims.Lose(c.addr, held.Held)
		return nil
	}
	return err
}

// restorePoolRecord rewrites this host's record of a shared pool, unless the pool has been released.
func (i *IPAM) restorePoolRecord(ctx context.Context, p *pool) error {
	release, err := i.lockChanges(ctx, atCluster)
	if err != nil {
		return err
	}
	defer release()
	if i.pool(p.Pool) != p || !p.open() {
		return nil
	}
	p.mu.Lock()
	next := p.Draft()
	p.mu.Unlock()
	return i.authority(p.Pool).savePoolLocked(ctx, &next, store.Batch{})
}

// beginClaimRestore marks an address of this host as busy, and returns the name that it is bound to. b is nil if the
// address has been released or is being written.
func (p *pool) beginClaimRestore(a netip.Addr) (b *busy, name string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.claims.Mine(a) == 0 || p.closed || p.busy[a] != nil {
		return nil, ""
	}
	return p.beginWriteLocked(a), p.At(a).Name
}

// withClusterTimeout limits the time of a request to the cluster.
func (i *IPAM) withClusterTimeout(ctx context.Context, k space.Pool) (context.Context, context.CancelFunc) {
	if !k.Shared() && !k.Divided() {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, i.sharedTime)
}
