package ipam

import (
	"cmp"
	"context"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/ipam/internal/allocator"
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
	if !second && dhcprules.KeepsStatic(q.rules, i.readLAN(ctx, &fixed).Records, bound) {
		q.rules.IP = bound
		q.kind = allocator.Named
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

// probeBeforeDisplacing probes a requested static address that the pool keeps for another name. Assigning it ends that
// binding, which a refused start must not do.
func (i *IPAM) probeBeforeDisplacing(ctx context.Context, p *pool, r addressRequest) error {
	p.mu.Lock()
	owner := allocator.Unqualified(p.At(r.want).Name)
	taken := p.Taken(r.want)
	p.mu.Unlock()
	if taken || owner == "" || owner == r.name || r.kind != allocator.Explicit {
		return nil
	}
	return i.checkConflict(ctx, p, r, r.want)
}

// staticHolder reports whether an address on a LAN is static, and returns the name that has it, or else the address.
func (i *IPAM) staticHolder(ctx context.Context, lan string, subnet netip.Prefix, a netip.Addr) (string, bool) {
	for _, p := range i.poolsOnLAN(lan, subnet) {
		p.mu.Lock()
		name := cmp.Or(allocator.Unqualified(p.At(a).Name), p.ReservedFor(a), a.String())
		taken := p.Taken(a)
		p.mu.Unlock()
		if taken && p.DHCP() != "" && i.declaredStatic(ctx, p, a) {
			return name, true
		}
	}
	return "", false
}

// unbindStaticElsewhere ends the bindings of other names to a static address in the LAN's other and removed networks.
// They would take it while its new container is stopped. The address has passed the probe.
func (i *IPAM) unbindStaticElsewhere(ctx context.Context, p *pool, r addressRequest, a netip.Addr) {
	if p.DHCP() == "" || !i.declaredStatic(ctx, p, a) {
		return
	}
	for _, other := range i.poolsBeside(p) {
		if other.isBound(a) && other.nameAt(r, a) == "" {
			i.unbind(ctx, space.ID{Pool: other.Pool}, a)
		}
	}
	saved := slices.Concat(i.savedBindings.In(p.Pool, nil, i.now()), i.savedStaticOfFormerLinks(ctx, p))
	saved = slices.DeleteFunc(saved, func(e savedbindings.Entry) bool { return e.Address != a || e.Name == r.name })
	if len(saved) == 0 {
		return
	}
	if err := i.savedBindings.Delete(ctx, saved...); err != nil {
		i.log.WithError(err).Debug("deleting the record of a removed network's name failed")
	}
}
