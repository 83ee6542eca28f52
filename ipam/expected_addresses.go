package ipam

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/weftnet/weft/internal/probehint"
	"github.com/weftnet/weft/ipam/book"
	"github.com/weftnet/weft/ipam/internal/throwaway"
	"github.com/weftnet/weft/ipam/space"
)

// expectedAddresses returns the addresses that containers are likely to get after a: the remembered ones, the next free
// ones, and last those of running containers, which may restart. The list may have duplicates.
func (i *IPAM) expectedAddresses(id space.ID, a netip.Addr) []netip.Addr {
	p := i.pool(id.Pool)
	if p == nil {
		return nil
	}
	var remembered []netip.Addr
	for _, e := range i.kept.In(p.Pool, i.parentsOf(p.Pool), i.now()) {
		remembered = append(remembered, e.Address)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	var stopped, running []netip.Addr
	for _, r := range append(remembered, p.rememberedAddresses()...) {
		switch {
		case !p.Taken(r):
			stopped = append(stopped, r)
		case !p.heldRemotely(r):
			running = append(running, r)
		}
	}
	return slices.Concat(stopped, p.freeAfter(id, a), running)
}

// rememberedAddresses returns the addresses to which containers may return; p.mu is held.
func (p *pool) rememberedAddresses() []netip.Addr {
	list := append(p.Reserved(), p.RecentlyReleased()...)
	list = slices.AppendSeq(list, maps.Keys(p.pins.In(p.Pool)))
	for _, b := range p.Bindings() {
		if !throwaway.Name(book.Unqualified(b.Name)) {
			list = append(list, b.Address)
		}
	}
	if p.leases != nil {
		for _, r := range p.leases.Retained() {
			list = append(list, r.Lease.Address.Addr())
		}
	}
	return list
}

// freeAfter returns the next free addresses of a range after a; p.mu is held. Many DHCP servers count upwards too.
func (p *pool) freeAfter(id space.ID, a netip.Addr) (list []netip.Addr) {
	s := addressRequest{id: id}.search()
	s.Lowest, s.Again = true, false
	if a.Less(s.First) {
		return nil
	}
	for len(list) < probehint.NextFree && a.Less(s.Last) {
		s.First = a.Next()
		var ok bool
		if a, ok = p.Next(s, time.Time{}); !ok {
			break
		}
		list = append(list, a)
	}
	return list
}
