package ipam

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"

	"go4.org/netipx"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/internal/divided"
	"github.com/weftnet/weft/ipam/internal/poolconfig"
	"github.com/weftnet/weft/ipam/space"
)

// dividedSpace is the authority for pools that hosts divide into blocks. Within its blocks, a host
// assigns and records addresses as in a pool of its own.
type dividedSpace struct{ local }

func (d dividedSpace) savePoolLocked(ctx context.Context, t *poolconfig.Config, extra store.Batch) error {
	if d.pool(t.Pool).open() {
		return d.local.savePoolLocked(ctx, t, extra)
	}
	if err := d.divided.Ledger(t.Pool).Join(ctx, t); err != nil {
		return fmt.Errorf("subnet %s in space %s: %w", t.Prefix, t.SpaceTitle(), err)
	}
	return d.local.savePoolLocked(ctx, t, extra)
}

// allocate assigns an address of this host's blocks. If none is free, or the requested address is in another host's
// block, it first requests blocks from the other hosts. A name loses its address only if they all have none to spare.
func (d dividedSpace) allocate(ctx context.Context, p *pool, r addressRequest) (a netip.Addr, reserved bool, err error) {
	defer func() {
		if err != nil && !errors.Is(err, errPoolGone) && !errors.Is(err, errLostRace) {
			err = fmt.Errorf("space %s: %w", p.SpaceTitle(), err)
		}
	}()
	if a, reserved, ok := d.allocatePrevious(ctx, p, r); ok {
		return a, reserved, nil
	}
	provisional, err := d.compareBlocks(ctx, p, r)
	r.blocks = p.blocks
	r.preferred = p.blocks.Preferred()
	if bound := p.blocks.SavedElsewhere(); len(bound) > 0 && r.kind != allocator.Gateway {
		maps.Copy(bound, r.boundToOthers)
		r.boundToOthers = bound
	}
	if provisional {
		return d.allocateUnconfirmed(ctx, p, r, err)
	}
	if err != nil {
		return a, false, err
	}
	if r.kind == allocator.Gateway {
		auto := !r.want.IsValid()
		if r.want, err = p.blocks.Gateway(ctx, r.want); err != nil {
			return a, false, err
		}
		if a, _, err = d.pick(ctx, p, r); err == nil && auto {
			p.mu.Lock()
			p.Guess = a
			p.mu.Unlock()
		}
		return a, false, err
	}
	var refused error
	peersMayHaveFree := false
	r.peersMayHaveFree = func() bool { return peersMayHaveFree }
	r.relist = func(ctx context.Context, p *pool) error {
		ctx, cancel := withResponseMargin(ctx) // leave time to record a name's address even if other hosts hang
		defer cancel()
		refused = p.obtainBlocks(ctx, r)
		peersMayHaveFree = !peersAreFull(ctx, refused)
		return nil // there may still be addresses that are held back
	}
	for range 64 { // concurrent requests may use up the blocks that this request obtains
		var other *divided.NotOwnedError
		had := p.blocks.Own()
		a, reserved, err = d.pick(ctx, p, r)
		switch {
		case errors.As(err, &other) && !reserved && !r.want.IsValid():
			return a, false, errLostRace // the address was bound to the name until just now
		case errors.As(err, &other):
			_, exists := d.holder(p.Pool) // containers request addresses only once the network exists
			auxiliary := !exists && r.kind == allocator.Explicit && r.container == ""
			refused = d.get(ctx, p, r, other.Addr, auxiliary)
			if auxiliary && errors.Is(refused, divided.ErrAuxiliary) {
				r.blocks, refused = nil, nil // an auxiliary address stays with its owner, and no host assigns it
			}
		case errors.Is(err, divided.ErrNoneLeft):
			if !peersMayHaveFree {
				refused = p.moreBlocks(ctx, r.id, true)
			}
			if ctx.Err() == nil && p.blocks.Gained(had) { // a host that leaves hands its blocks over without a request
				refused = nil
			}
		default:
			return a, reserved, err
		}
		if refused != nil {
			return a, false, fmt.Errorf("%w; %w", err, refused)
		}
	}
	return a, false, err
}

// peersAreFull reports whether the result of a request for blocks shows that no other host has any to spare.
func peersAreFull(ctx context.Context, refused error) bool {
	return refused != nil && ctx.Err() == nil && !divided.OwnerAway(refused)
}

// obtainBlocks is for a request that finds no free address. If a generated name can give way on this host, the host
// takes no more than its fair share from the others. The result is nil if the request has an address to try, which a
// concurrent request may take first.
func (p *pool) obtainBlocks(ctx context.Context, r addressRequest) error {
	if !p.keepsForGeneratedName(r) {
		return p.moreBlocks(ctx, r.id, false)
	}
	_ = obtainInRange(ctx, r.id, p.blocks.RestOfShare) // if this fails, the generated name gives way
	return nil
}

// keepsForGeneratedName reports whether a request can take the address of a generated name on this host.
func (p *pool) keepsForGeneratedName(r addressRequest) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	search := r.search()
	within := netipx.IPRangeFrom(search.First, search.Last)
	for _, b := range p.Bindings() {
		if p.BoundToGeneratedName(b.Address) && within.Contains(b.Address) && !search.Skip(b.Address) {
			return true
		}
	}
	return false
}

// moreBlocks obtains addresses in the range of id from other hosts.
func (p *pool) moreBlocks(ctx context.Context, id space.ID, withBound bool) error {
	return obtainInRange(ctx, id, func(ctx context.Context, sub netip.Prefix) error { return p.blocks.More(ctx, sub, withBound) })
}

// obtainInRange calls obtain for the range of id. A request between hosts can only name a prefix, so a range that is
// not a prefix is requested as one prefix after another. A member that does not respond ends the search, because the
// retries would take seconds for each of its prefixes.
func obtainInRange(ctx context.Context, id space.ID, obtain func(context.Context, netip.Prefix) error) error {
	err := obtain(ctx, id.Sub)
	for _, prefix := range id.Range.Prefixes() {
		if err == nil || ctx.Err() != nil || errors.Is(err, divided.ErrUnreachable) {
			break
		}
		if prefix == id.Sub {
			continue
		}
		if next := obtain(ctx, prefix); next == nil || !divided.OwnerAway(err) {
			err = next
		}
	}
	return err
}

// get obtains a requested address from the host that owns it. The response may arrive after the container has failed to
// start. So get first keeps the address under a placeholder name ([allocator.Number]), as if it had been assigned before.
func (d dividedSpace) get(ctx context.Context, p *pool, r addressRequest, a netip.Addr, auxiliary bool) error {
	name, keeps := allocator.Number(a), d.keepsExplicit(p, r) // p.mu is not held, because this calls the driver
	p.mu.Lock()
	if keeps = keeps && p.Binds(name, a) && p.At(a).Name == ""; keeps {
		p.AdoptBinding(a, allocator.Binding{Name: name, Released: d.now()})
	}
	p.mu.Unlock()
	err := p.blocks.Get(ctx, a, auxiliary)
	switch {
	case !keeps || err == nil:
	case errors.Is(err, divided.ErrUnreachable):
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
		defer cancel()
		d.saveName(ctx, p, name)
	default:
		d.unbind(ctx, r.id, a)
	}
	return err
}

// release records an address as free. If the whole pool is released, this host's blocks go to another host. The ledger
// records that first, so that a crash cannot leave a pool that nobody will release again.
func (d dividedSpace) release(ctx context.Context, p *pool, a netip.Addr, extra store.Batch) error {
	if a.IsValid() {
		return d.local.release(ctx, p, a, extra)
	}
	if err := d.divided.Ledger(p.Pool).Leave(ctx); err != nil {
		return err
	}
	return d.local.release(ctx, p, a, extra)
}
