package prefetch

import (
	"context"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/ipam/internal/allocator"
)

// SetStatic starts or ends the hold on an address that a container has requested with --ip. A static address is neither
// released at the server nor chosen for another container.
func (p *Pool) SetStatic(ctx context.Context, a netip.Addr, static bool) error {
	if p.snapshot().Grants[a].static == static {
		return nil
	}
	return p.saveGrant(ctx, a, func(g *grant) { g.static = static })
}

// IsStatic reports whether an address is held for --ip. If no static record lists the address, only the pool's
// allocator says so. The pool's lock is held.
func (p *Pool) IsStatic(al *allocator.Allocator, a netip.Addr) bool {
	return p.snapshot().Grants[a].static || allocator.IsNumber(al.At(a).Name)
}

// idleStatic returns the addresses that are held for --ip and that no container has, in ascending order.
func (p *Pool) idleStatic() (list []netip.Addr) {
	p.inPool(func(al *allocator.Allocator, _ int) {
		list = slices.DeleteFunc(p.Granted(), func(a netip.Addr) bool { return !p.IsStatic(al, a) || al.Taken(a) })
	})
	slices.SortFunc(list, netip.Addr.Compare)
	return list
}
