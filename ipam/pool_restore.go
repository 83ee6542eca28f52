package ipam

import (
	"context"
	"fmt"

	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/ipam/space"
)

// findOrRestore returns the pool of an ID. If the pool is unknown, because its record was lost or the plugin
// was reinstalled, it is restored unless another one conflicts. The engine never repeats
// RequestPool for existing networks, so it could not start their containers otherwise.
func (i *IPAM) findOrRestore(ctx context.Context, id space.ID) (*pool, error) {
	if p := i.pool(id.Pool); p.open() && !p.lacks(id) {
		return p, nil
	}
	release, err := i.lockChanges(ctx, placeOf(id.Pool))
	if err != nil {
		return nil, err
	}
	defer release()
	p := i.pool(id.Pool)
	if p.open() {
		return p, i.restoreRange(ctx, p, id)
	}
	if p != nil {
		if err := i.drop(ctx, p); err != nil {
			return nil, err
		}
	}
	if o := i.overlaps(id.Pool); o != nil {
		return nil, fmt.Errorf("unknown pool %s: %w", id, i.inUse(id.Prefix, o[0]))
	}
	if err := i.addPool(ctx, id, options.Default()); err != nil {
		return nil, err
	}
	i.log.WithField("pool", id.String()).Warn("restored an unknown pool without its options and its containers' addresses; `weft network restore` brings them back")
	p = i.pool(id.Pool)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.found = true
	return p, nil
}

// restoreRange restores a network's range in a pool after the record was lost. The caller holds the changes lock.
func (i *IPAM) restoreRange(ctx context.Context, p *pool, id space.ID) error {
	if !p.lacks(id) {
		return nil
	}
	p.mu.Lock()
	next := p.Draft()
	p.mu.Unlock()
	next.Add(id.Sub)
	if err := i.writePool(ctx, p, &next, id.Sub); err != nil {
		return err
	}
	i.log.WithField("pool", id.String()).Warn("restored an unknown range of a pool without its containers' addresses; `weft network restore` brings them back")
	return nil
}
