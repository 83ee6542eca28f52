package ipam

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/space"
)

// releasePool implements ReleasePool. It succeeds for unknown pools, and for an ID whose range no
// network has: the pool belongs to other networks.
func (i *IPAM) releasePool(ctx context.Context, id space.ID) error {
	ctx, cancel := i.withClusterTimeout(ctx, id.Pool)
	defer cancel()
	if err := i.ensureLoadedOrDefer(ctx, id.Pool, netip.Addr{}); err != nil {
		return err
	}
	p := i.pool(id.Pool)
	if p == nil {
		return nil
	}
	p.mu.Lock()
	mine := !p.closed && p.Release(id.Sub)
	p.mu.Unlock()
	if !mine {
		return nil
	}
	return i.runCleanup(ctx, cleanup{pool: p}) // the engine ignores the error and never repeats the release
}

// removeReleasedLocked removes the released networks from a pool, and drops the pool with the last one. The options are
// reset when the last network that set them is removed. Bindings in a released range become names of a removed network,
// because another network could otherwise use them. Addresses that a network leaves behind in a shared pool are
// stranded: it is unknown whose they were. The caller holds the changes lock. It may be repeated.
func (i *IPAM) removeReleasedLocked(ctx context.Context, p *pool) error {
	p.mu.Lock()
	next, went, last := p.Leave()
	released := slices.DeleteFunc(p.IDs(), func(id space.ID) bool { return !slices.Contains(went, id.Sub) })
	all := p.releasing || p.closed || last
	p.mu.Unlock()
	if all {
		return i.dropLocked(ctx, p)
	}
	if len(went) == 0 {
		return nil
	}
	if err := i.writePoolLocked(ctx, p, &next, netip.Prefix{}); err != nil {
		return err
	}
	p.mu.Lock()
	keep := p.Options.Keep
	p.Options = next.Options
	lost := p.Rule(p.Rules())
	var removed []allocator.Binding
	for _, b := range p.Bindings() {
		a := b.Address
		if slices.ContainsFunc(released, func(id space.ID) bool { return id.Bounds().Contains(a) }) && !p.Taken(a) && !allocator.IsNumber(b.Name) {
			removed = append(removed, p.Unbind(a)...)
		}
	}
	p.mu.Unlock()
	i.saveBindings(ctx, p, removed, keep)
	i.forgetNames(ctx, p, append(lost, removed...))
	return nil
}

// dropLocked deletes a pool with all its addresses: the engine does not release those that are left. The caller holds the
// changes lock. It may be repeated. In a shared space, p may be a pool that this host does not have; its claims there
// are deleted.
func (i *IPAM) dropLocked(ctx context.Context, p *pool) error {
	if have := i.pool(p.Pool); have != p && (have != nil || !p.Shared()) {
		return nil
	}
	writes := p.stopAssigning()
	for _, b := range writes {
		select {
		case <-b.done:
		case <-ctx.Done():
			return fmt.Errorf("release pool %s: an address is still being written: %w", p.Prefix, ctx.Err())
		}
	}
	p.mu.Lock()
	names, keep := p.namedAddressesLocked(), p.Options.Keep
	p.mu.Unlock()
	i.saveBindings(ctx, p, names, keep)
	end := i.now()
	if err := i.authority(p.Pool).release(ctx, p, netip.Addr{}, store.Batch{}); err != nil {
		return err
	}
	i.history.EndPool(p.Space, p.Prefix, end)
	i.mu.Lock()
	defer i.mu.Unlock()
	delete(i.pools, p.Pool)
	return nil
}

// stopAssigning closes the pool, and returns the writes that are still in progress.
func (p *pool) stopAssigning() (writes []*busy) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	for _, b := range p.busy {
		if !b.queued {
			writes = append(writes, b)
		}
	}
	return writes
}

// ForgetPool drops this host's pools with a subnet, and all their addresses: `weft network forget` has removed their
// network, and the engine will not release them. Other networks may have the same subnet, as is common on LANs. others
// has the links of those networks, "" for none. A pool that may belong to one of them is kept, and stays is true: of
// two networks on one link, it is unknown which has which pool. If dropping a pool fails, the cleanup loop retries,
// because a second `weft network forget` would find no network.
func (i *IPAM) ForgetPool(ctx context.Context, tenant string, prefix netip.Prefix, others []string) (stays bool, err error) {
	if err := i.ready(); err != nil {
		return false, err
	}
	used, _ := i.driver.Used(tenant, prefix)
	var list []*pool
	for _, p := range i.poolsWithSubnet(tenant, prefix) {
		p.mu.Lock()
		p.Doubtful() // the next network with the subnet takes the pool over, unless the pool is used before that
		keep := len(others) > 0 && (p.DHCP() == "" || slices.Contains(others, p.DHCP()) || p.servesLocked(used))
		shared := p.Shared() || p.Divided()
		if !shared { // keep a shared pool, or other hosts could get addresses that a network of another driver uses
			p.releasing, stays = p.releasing || !keep, stays || keep
		}
		if !keep && !shared {
			list = append(list, p)
		}
		p.mu.Unlock()
	}
	for _, p := range list {
		err = errors.Join(err, i.runCleanup(ctx, cleanup{pool: p}))
	}
	return stays, err
}
