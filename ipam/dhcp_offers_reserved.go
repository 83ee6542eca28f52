package ipam

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/ipam/options"
)

// A server knows nothing of weft's reservations, and a client cannot ask for "any other address". So if the server
// offers a reserved address to another container, a second client leases it until that container has an address. A
// DHCPDECLINE would make the server refuse the address to its owner too.

// setAsideKey returns the key of that second client.
func setAsideKey(a netip.Addr) string { return "reserved " + a.String() }

// reservedForOther returns the name for which an offered address is reserved, unless the request has asked for it.
func (i *IPAM) reservedForOther(q *leaseRequest, a netip.Addr) string {
	if a == q.rules.Fixed() {
		return ""
	}
	for _, p := range i.poolsBeside(q.pool) {
		if owner := p.reserves(a); owner != "" && owner != q.name {
			return owner
		}
	}
	return ""
}

// rejectReservedOffer turns down the offer of an address that is reserved for another name. If the server insists, as
// with a reservation of its own, or if there is no time for another offer, this one is accepted.
func (i *IPAM) rejectReservedOffer(ctx context.Context, q *leaseRequest, offer dhcp.Lease) error {
	p, a := q.pool, offer.Address.Addr()
	owner := i.reservedForOther(q, a)
	if in, _ := i.dhcp.Find(a, p.leases.Beside); owner == "" || in != nil {
		return nil
	}
	if slices.Contains(q.setAside, a) || shortOfTime(ctx) {
		i.log.WithField("pool", p.Prefix.String()).Warnf("the DHCP server has leased %s, which is reserved for %s, to another container; "+
			"reserve it on the server too, or choose one outside the server's range", a, owner)
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, reclaimTime)
	defer cancel()
	_ = i.dhcp.TurnDown(ctx, p.DHCP(), q.record.Identity, offer) // after a failure, the server repeats its offer
	i.setAside(ctx, q, a)
	return fmt.Errorf("%w: %s offers %s, which is reserved for %s; start that container first", dhcp.ErrNoOffer, offer.Server, a, owner)
}

// rejectDeclinedOffer sets an address aside that the server offers although weft has just declined it. A server that
// assigns in sequence, and has lost its record of the DHCPDECLINE, would offer nothing else. The offer is not turned
// down, which takes a second for each device: the servers that hold their offers also record a DHCPDECLINE.
func (i *IPAM) rejectDeclinedOffer(ctx context.Context, q *leaseRequest, offer dhcp.Lease) error {
	p, a := q.pool, offer.Address.Addr()
	if in, _ := i.dhcp.Find(a, p.leases.Beside); in != nil {
		return nil
	}
	p.mu.Lock()
	err := p.leases.Again(offer)
	p.mu.Unlock()
	if err != nil && !slices.Contains(q.setAside, a) {
		i.setAside(ctx, q, a)
	}
	return err
}

// setAside leases an address for the second client. If that fails, the server repeats its offer.
func (i *IPAM) setAside(ctx context.Context, q *leaseRequest, a netip.Addr) {
	p := q.pool
	q.setAside = append(q.setAside, a)
	ctx, cancel := context.WithTimeout(ctx, reclaimTime)
	defer cancel()
	key := setAsideKey(a)
	_ = p.leases.AcquireIdle(ctx, key, i.dhcp.Client(p.Space, key, options.MAC{}), a)
}

// releaseSetAside releases the addresses that a request has set aside.
func (i *IPAM) releaseSetAside(ctx context.Context, q *leaseRequest) {
	if len(q.setAside) == 0 {
		return
	}
	for _, l := range i.idleLeases("") {
		if l.pool == q.pool && l.Key == setAsideKey(l.Address) && slices.Contains(q.setAside, l.Address) {
			i.endIdle(ctx, l)
		}
	}
}
