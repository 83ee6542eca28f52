package prefetch

import (
	"context"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/ipam/internal/allocator"
)

// SetStatic starts or ends the hold on an address that a container has requested with --ip. A static address is neither
// released at the server nor chosen for another container.
func (s *Pool) SetStatic(ctx context.Context, a netip.Addr, static bool) error {
	if s.snapshot().Grants[a].static == static {
		return nil
	}
	return s.saveGrant(ctx, a, func(g *grant) { g.static = static })
}

// IsStatic reports whether an address is held for --ip. If no static record lists the address, only the pool's
// allocator b says so. The pool's lock is held.
func (s *Pool) IsStatic(b *allocator.Allocator, a netip.Addr) bool {
	return s.snapshot().Grants[a].static || allocator.IsNumber(b.At(a).Name)
}

// idleStatic returns the addresses that are held for --ip and that no container has, in ascending order.
func (s *Pool) idleStatic() (list []netip.Addr) {
	s.inPool(func(b *allocator.Allocator, _ int) {
		list = slices.DeleteFunc(s.Granted(), func(a netip.Addr) bool { return !s.IsStatic(b, a) || b.Taken(a) })
	})
	slices.SortFunc(list, netip.Addr.Compare)
	return list
}
