package ipam

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/ipam/internal/dhcpclients"
	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/ipam/space"
)

// chooseClient returns the DHCP client for a key, and moves its retained lease into the pool. want is the address that
// the container requests, or zero. A client without a name belongs to its pool's space.
func (i *IPAM) chooseClient(ctx context.Context, p *pool, r addressRequest, key string, want netip.Addr) dhcpclients.Client {
	name := leases.NameOf(key)
	if name == "" {
		return dhcpclients.Client{Origin: p.Space}
	}
	p.mu.Lock()
	reservation, _ := p.Reservation(name)
	slotOrigin := p.slotOrigin(r)
	p.mu.Unlock()
	if r.former.IsValid() && !i.clients.Stored(name) { // the name had a client under a release that recorded none
		slotOrigin = ""
	}
	c := i.clients.Choose(ctx, dhcpclients.Request{
		Pool: p.Pool, Name: name, Want: cmp.Or(want, reservation.Addr), SlotOrigin: slotOrigin,
		SameLAN: func(link string) bool { return i.sameLAN(ctx, link, p.DHCP(), p.Prefix) },
		InUse: func(in string) bool {
			others := i.poolsWhere(func(k space.Pool) bool { return k.Space == in && k != p.Pool })
			return slices.ContainsFunc(others, func(o *pool) bool { return o.usesClient(key) })
		},
	})
	if from := i.pool(space.Pool{Space: c.Space, Prefix: p.Prefix}); from != nil && from != p && !c.Detached {
		if l, ok := from.retainedLeases()[key]; ok {
			c.Retained = append(c.Retained, l)
		}
		from.leases.ForgetClient(ctx, key)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, l := range c.Retained {
		p.leases.Inherit(l)
	}
	return c
}

// usesClient reports whether the client with a key has a lease in the pool, or is requesting one.
func (p *pool) usesClient(key string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.leases.InUse(key)
}

// retainedLeases returns the retained leases of names, by client key.
func (p *pool) retainedLeases() map[string]leases.Record {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.leases.Retained()
}

// clientIdentity returns the DHCP client identity for a lease of a pool, including the options that are sent to the
// server.
func (i *IPAM) clientIdentity(p *pool, c dhcpclients.Client, key string, mac options.MAC) dhcp.Identity {
	s := i.dhcp.Client(c.Origin, key, mac)
	name := leases.NameOf(key)
	p.mu.Lock()
	t := p.Options.DHCPOptionsFor(name)
	p.mu.Unlock()
	t = i.slotClientIDs.take(p.Prefix, name).Over(t)
	t.Apply(&s, name)
	return asPinned(s, p.pinsByKey()[key])
}

// clientKey chooses the key of the DHCP client for a request; p.mu is held. hint is the client's reserved or last
// address.
func (p *pool) clientKey(r *addressRequest, now time.Time) (key string, hint netip.Addr, mac options.MAC) {
	if key := p.pinnedKey(r.want); key != "" && !p.leases.InUse(key) {
		return key, r.want, mac
	}
	if owner := p.ReservedFor(r.want); r.name == "" && owner != "" && !p.leases.InUse(leases.NameKey(owner)) {
		res, _ := p.Reservation(owner) // before Docker 29 no name is sent, so an explicit request is assumed to be the owner's
		return leases.NameKey(owner), res.Addr, res.MAC
	}
	for r.name != "" && p.leases.InUse(leases.NameKey(r.name)) { // another container with the same name is running
		r.useNextName()
	}
	key = leases.NameKey(r.name)
	if res, ok := p.Reservation(r.name); ok {
		return key, res.Addr, res.MAC
	}
	if r.name != "" {
		return key, cmp.Or(p.Named(r.name).Address, r.former), mac
	}
	pinned := p.pinnedClients()
	unavailable := func(key string) bool { return p.leases.InUse(key) || pinned[leases.IAID(p.Space, key)] }
	if key, ok := p.RecentKey(now, unavailable); ok {
		return key, hint, mac
	}
	return leases.LowestNumber(unavailable), hint, mac
}

// numberedKey returns the key of the DHCP client that has leased an address, or "" if that key is a container name.
func (p *pool) numberedKey(a netip.Addr) (key string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if l := p.leases.At(a); l != nil && leases.NameOf(l.Key) == "" {
		key = l.Key
	}
	return key
}
