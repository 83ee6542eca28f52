package ipam

import (
	"bytes"
	"context"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/ipam/internal/pins"
	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/ipam/space"
)

// A DHCP server grants a leased address only to the client that has it. So a pinned address keeps its client, and no
// other request gets that client.

// reclaimTime limits the leasing of pinned addresses whose leases the server has lost, because a request waits for it.
const reclaimTime = 3 * time.Second

// pinnedKey returns the key of the client of a pinned address, or "" if it has none. In another space than the one in
// which it was pinned, the client's own key stands for another client.
func (p *pool) pinnedKey(a netip.Addr) string {
	pin := p.pins.In(p.Pool)[a]
	if pin.ClientKey == "" || leases.IAID(p.Space, pin.ClientKey) == pin.Client.IAID {
		return pin.ClientKey
	}
	return "pin " + a.String()
}

// pinsByKey returns the pins that have a client, by its key.
func (p *pool) pinsByKey() map[string]pins.Pin {
	byKey := map[string]pins.Pin{}
	for a, pin := range p.pins.In(p.Pool) {
		if key := p.pinnedKey(a); key != "" {
			byKey[key] = pin
		}
	}
	return byKey
}

// pinnedClients returns the IAIDs that no unpinned container may get: those of the pins' clients, and of their keys.
func (p *pool) pinnedClients() map[uint32]bool {
	iaids := map[uint32]bool{}
	for key, pin := range p.pinsByKey() {
		iaids[pin.Client.IAID] = true
		iaids[leases.IAID(p.Space, key)] = true
	}
	return iaids
}

// asPinned returns a client with the identifiers of a pin. A cloned machine has another DUID, and keeps its own.
func asPinned(s dhcp.Identity, pin pins.Pin) dhcp.Identity {
	if c := pin.Client; pin.ClientKey != "" && bytes.Equal(s.DUID, c.DUID) {
		s.MAC, s.IAID, s.ClientID, s.ByMAC = c.MAC, c.IAID, c.ClientID, c.ByMAC
	}
	return s
}

// keepsPinned reports whether a lease belongs to the client of a pin. It does not if the container has brought other
// identifiers since: the server would refuse the address to the pin's client, unless this lease is released.
func (p *pool) keepsPinned(l *leases.Lease) bool {
	a := l.Lease.Address.Addr()
	c, s := p.pins.In(p.Pool)[a].Client, l.Identity
	return l.Key == p.pinnedKey(a) && s.MAC == c.MAC && s.ByMAC == c.ByMAC && bytes.Equal(s.ClientID, c.ClientID)
}

// rejectPinnedOffer turns down the offer of a pinned address to another client. The server has lost that lease, and
// probably those of the other stopped containers. They are requested again, so that its next offer differs.
func (i *IPAM) rejectPinnedOffer(ctx context.Context, p *pool, to dhcp.Identity, offer dhcp.Lease) error {
	ctx, cancel := context.WithTimeout(ctx, reclaimTime)
	defer cancel()
	_ = i.dhcp.TurnDown(ctx, p.DHCP(), to, offer) // after any failure here, the server repeats its offer
	var requests sync.WaitGroup
	for key, pin := range p.pinsByKey() {
		if in, _ := i.dhcp.Find(pin.Address, p.leases.Beside); in == nil {
			client := asPinned(i.dhcp.Client(p.Space, key, options.MAC{}), pin)
			requests.Go(func() { _, _ = i.dhcp.Acquire(ctx, p.DHCP(), client, pin.Address, p.Prefix) })
		}
	}
	requests.Wait()
	a := offer.Address.Addr()
	return fmt.Errorf("%w: %s offers %s, which is pinned for %s; start that container first, or run `weft address forget %[3]s`",
		dhcp.ErrNoOffer, offer.Server, a, p.pins.In(p.Pool)[a].Name)
}

// adoptPins moves pins to a pool from removed networks whose link has been renamed to the pool's. While a network
// with the other name exists, only the pin of the requested address moves.
func (i *IPAM) adoptPins(ctx context.Context, p *pool, want netip.Addr) error {
	for _, pin := range i.pins.List() {
		link := pin.Pool.DHCP()
		if pin.Pool.Prefix != p.Prefix || link == p.DHCP() || !i.sameLAN(ctx, link, p.DHCP(), p.Prefix) {
			continue
		}
		requested := pin.Address == want && i.dhcp.SameLink(link, p.DHCP())
		if !requested && len(i.poolsWhere(func(k space.Pool) bool { return k.Prefix == p.Prefix && k.DHCP() == link })) > 0 {
			continue
		}
		moved := pin
		moved.Pool = p.Pool
		if err := i.pins.Put(ctx, moved); err != nil {
			return err
		}
		if err := i.pins.Delete(ctx, pin); err != nil {
			return err
		}
	}
	return nil
}
