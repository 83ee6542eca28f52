package ipam

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
)

// holdStatic holds the address that a request with --ip has just got from an address server. If that cannot be
// recorded, it releases the address.
func (i *IPAM) holdStatic(ctx context.Context, p *pool, r addressRequest) error {
	if p.stock == nil || !i.keepsExplicit(p, r) {
		return nil
	}
	if err := p.stock.SetStatic(ctx, r.want, true); err != nil {
		undoErr := i.undoAssign(ctx, r.id, r.want)
		return fmt.Errorf("record address %s of pool %s: %w", r.want, p.Prefix, errors.Join(err, undoErr))
	}
	return nil
}

// isStatic reports whether an address from an address server is held for --ip; p.mu is held.
func (p *pool) isStatic(a netip.Addr) bool { return p.stock != nil && p.stock.IsStatic(p.Book, a) }
