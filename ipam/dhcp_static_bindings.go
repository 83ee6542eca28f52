package ipam

import (
	"context"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/ipam/book"
	"github.com/weftnet/weft/ipam/internal/dhcprules"
	"github.com/weftnet/weft/ipam/internal/savedbindings"
	"github.com/weftnet/weft/ipam/space"
)

// A static address has no DHCP client that remembers it. So it stays with a name as in a pool without DHCP: by its
// binding, which is also all that is left of a reservation once the network is removed.

// preferBoundStatic makes the address of a name's binding the request's fixed one, if it is static and still available.
func (i *IPAM) preferBoundStatic(ctx context.Context, q *leaseRequest, bound netip.Addr) {
	if q.rules.Fixed().IsValid() || !inRanges(q.static, bound) || q.avoid.IsValid() || q.isPinned(bound) {
		return
	}
	q.pool.mu.Lock()
	_, _, second := q.pool.AddressFor(q.name)
	q.pool.mu.Unlock()
	fixed := *q
	fixed.rules.IP = bound
	if !second && dhcprules.KeepsStatic(i.readLAN(ctx, &fixed).Records, bound) {
		q.rules.IP = bound
		q.kind = book.Named
	}
}

// savedStaticOfFormerLinks returns the saved bindings of static addresses from before a pool's link was renamed.
func (i *IPAM) savedStaticOfFormerLinks(ctx context.Context, p *pool) (list []savedbindings.Entry) {
	if p.DHCP() == "" {
		return nil
	}
	for link, declared := range i.static.All() {
		if link == p.DHCP() {
			continue
		}
		entries := i.savedBindings.In(space.Pool{Space: space.Leased(link, 1), Prefix: p.Prefix}, nil, i.now())
		entries = slices.DeleteFunc(entries, func(e savedbindings.Entry) bool { return !inRanges(declared, e.Address) })
		if len(entries) > 0 && i.leadsToLANOf(ctx, link, p) {
			list = append(list, entries...)
		}
	}
	return list
}

// unbindStaticElsewhere ends the bindings of other names to a static address in the LAN's other and removed networks.
// They would take it while its new container is stopped.
func (i *IPAM) unbindStaticElsewhere(ctx context.Context, q *leaseRequest, a netip.Addr) {
	p := q.pool
	for _, other := range i.poolsBeside(p) {
		if other.isBound(a) && other.nameAt(q.addressRequest, a) == "" {
			i.unbind(ctx, space.ID{Pool: other.Pool}, a)
		}
	}
	saved := slices.Concat(i.savedBindings.In(p.Pool, nil, i.now()), i.savedStaticOfFormerLinks(ctx, p))
	saved = slices.DeleteFunc(saved, func(e savedbindings.Entry) bool { return e.Address != a || e.Name == q.name })
	if len(saved) == 0 {
		return
	}
	if err := i.savedBindings.Delete(ctx, saved...); err != nil {
		i.log.WithError(err).Debug("deleting the record of a removed network's name failed")
	}
}
