package ipam

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/internal/dhcpclients"
	"github.com/weftnet/weft/ipam/internal/dhcprules"
	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/ipam/space"
)

// beginLeaseRequest chooses the client of a request, and marks it as in use until [IPAM.endLeaseRequest].
func (i *IPAM) beginLeaseRequest(ctx context.Context, p *pool, r addressRequest) (*leaseRequest, error) {
	q := &leaseRequest{addressRequest: r, pool: p}
	m, err := i.markClient(q)
	if err != nil {
		return nil, err
	}
	i.forgetNames(ctx, p, m.expired)

	key := m.key
	name := leases.NameOf(key)
	q.rules = dhcprules.Request{
		Client: key, Numbered: name == "", IP: r.want, Reserved: p.reservationOf(key).Addr,
		EndpointFollows: r.kind == allocator.Explicit && i.onlyOwnDriver(p),
	}
	q.static = i.staticRanges(ctx, p)
	i.preferBoundStatic(ctx, q, m.bound)
	if inRanges(q.static, q.rules.Fixed()) { // choosing a client would take it, and its lease, from the name's other network
		return q, nil
	}
	i.allowMissingIPv6Lease(q)
	last := i.setClient(ctx, q, key).AddressIn(p.Prefix)
	i.useChosenMAC(ctx, q)
	saved := p.savedLeases()[key].Lease.Address.Addr()
	q.lastLeased = cmp.Or(saved, last)
	q.maybeDeclined = q.rules.Fixed().IsValid() && q.rules.Fixed() != saved
	if m.bindsNames { // the name's binding may be a fallback address, or lost to a container with a generated name
		q.rules.Previous = cmp.Or(last, m.bound)
	}
	if q.rules.Fixed().IsValid() || q.former.IsValid() || q.forSlot() {
		i.clients.EndFirstRun(name)
	}
	q.firstRun = i.clients.FirstRun(name)
	return q, nil
}

// clientMark is the result of [IPAM.markClient].
type clientMark struct {
	key        string
	bound      netip.Addr          // the address of the name's binding or saved binding
	bindsNames bool                // the pool's option keep is not 0
	expired    []allocator.Binding // the bindings whose records are to be deleted
}

// markClient chooses the key of a request's client, and marks it as in use.
func (i *IPAM) markClient(q *leaseRequest) (clientMark, error) {
	p := q.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return clientMark{}, errPoolGone
	}
	p.Use(q.id.Sub)
	expired := p.Expire(i.now())
	key := p.clientKeyLocked(&q.addressRequest, i.now())
	p.leases.MarkActive(key)
	bound := cmp.Or(p.Named(q.name).Address, q.former)
	q.failure = p.leases.Silence()
	return clientMark{key: key, bound: bound, bindsNames: p.Options.Keep != 0, expired: expired}, nil
}

// setClient gives a request the identity of the client with a key, and returns that client.
func (i *IPAM) setClient(ctx context.Context, q *leaseRequest, key string) dhcpclients.Client {
	p := q.pool
	client := i.chooseClient(ctx, p, q.addressRequest, key, q.want)
	identity := i.clientIdentity(p, client, key, p.reservationOf(key).MAC)
	if q.name != "" && key == p.pinnedKey(q.want) { // Docker has been upgraded since the address was pinned
		identity.Name = i.clientIdentity(p, client, leases.NameKey(q.name), options.MAC{}).Name
	}
	q.record = leases.Record{Version: store.RecordVersion, Key: key, Identity: identity}
	return client
}

// reservationOf returns the reservation for the client with a key, or the zero Reservation.
func (p *pool) reservationOf(key string) options.Reservation {
	p.mu.Lock()
	defer p.mu.Unlock()
	reservation, _ := p.Reservation(leases.NameOf(key))
	return reservation
}

// chooseClient returns the DHCP client for a key, and moves its saved lease into the pool. want is the address that
// the container requests, or zero. A client without a name belongs to its pool's space.
func (i *IPAM) chooseClient(ctx context.Context, p *pool, r addressRequest, key string, want netip.Addr) dhcpclients.Client {
	name := leases.NameOf(key)
	if name == "" {
		return dhcpclients.Client{Origin: p.Space}
	}
	p.mu.Lock()
	reservation, _ := p.Reservation(name)
	slotOrigin := p.slotOriginLocked(r)
	p.mu.Unlock()
	if r.former.IsValid() && !i.clients.Stored(name) { // the name had a client, of which there is no record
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
		if l, ok := from.savedLeases()[key]; ok {
			c.SavedLeases = append(c.SavedLeases, l)
		}
		from.leases.ForgetClient(ctx, key)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, l := range c.SavedLeases {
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

// savedLeases returns the saved leases of names, by client key.
func (p *pool) savedLeases() map[string]leases.Record {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.leases.Saved()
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

// clientKeyLocked chooses the key of the DHCP client for a request; p.mu is held. The request loses its name if another
// container with that name is running.
func (p *pool) clientKeyLocked(r *addressRequest, now time.Time) string {
	second := *r
	second.useNextName()
	c := dhcprules.Candidates{
		Pin: p.pinnedKey(r.want), Reservation: keyOfName(p.ReservedFor(r.want)),
		Name: keyOfName(r.name), SecondName: keyOfName(second.name), Number: p.freeNumberLocked(now), InUse: map[string]bool{},
	}
	for _, key := range []string{c.Pin, c.Reservation, c.Name, c.SecondName} {
		c.InUse[key] = p.leases.InUse(key)
	}
	key := dhcprules.ChooseClient(c)
	if key == c.SecondName || key == c.Number {
		r.name = leases.NameOf(key)
		r.former = netip.Addr{}
	}
	return key
}

// keyOfName returns the key of a name's client, or "" for no name.
func keyOfName(name string) string {
	if name == "" {
		return ""
	}
	return leases.NameKey(name)
}

// freeNumberLocked returns the key of a client without a name, preferably of one that has just stopped; p.mu is held.
func (p *pool) freeNumberLocked(now time.Time) string {
	pinned := p.pinnedClients()
	unavailable := func(key string) bool { return p.leases.InUse(key) || pinned[leases.IAID(p.Space, key)] }
	if key, ok := p.RecentKey(now, unavailable); ok {
		return key
	}
	return leases.LowestNumber(unavailable)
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
