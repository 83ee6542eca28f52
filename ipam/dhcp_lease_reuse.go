package ipam

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/ipam/leases"
)

// errNoRetainedLease means that a client has neither an unexpired lease nor a reserved address to start with.
var errNoRetainedLease = errors.New("no retained lease")

// errMaybeIgnored marks a silence that need not be an outage, because some servers ignore unknown MAC addresses.
var errMaybeIgnored = errors.New("the server may ignore unknown MAC addresses")

// serverAnswered reports whether the result of a request means that a DHCP server has replied.
func serverAnswered(err error) bool {
	return err == nil || errors.Is(err, dhcp.ErrRefused) || errors.Is(err, dhcp.ErrNoOffer)
}

// serverUnreachable reports whether an error means that no DHCP server can be reached. A link without carrier counts
// too: the switch may still be booting.
func serverUnreachable(err error) bool {
	return errors.Is(err, dhcp.ErrSilent) || errors.Is(err, dhcp.ErrLinkNotReady)
}

// leaseOrReuse leases an address. If no server can be reached, it assigns the client's unexpired lease or its reserved
// address.
func (i *IPAM) leaseOrReuse(ctx context.Context, p *pool, r addressRequest) (netip.Addr, error) {
	a, silence := i.lease(ctx, p, r)
	if !serverUnreachable(silence) {
		return a, silence
	}
	p.mu.Lock()
	former, known := p.leases.Last(r.want)
	p.mu.Unlock()
	a, err := i.reuseLease(ctx, p, r, silence)
	if errors.Is(err, errNoRetainedLease) {
		return a, silence
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	reused := p.leases.At(a)
	otherMAC := known && reused != nil && reused.Station.MAC != former.Station.MAC
	if otherMAC && errors.Is(silence, dhcp.ErrSilent) {
		silence = fmt.Errorf("%w; %w", silence, errMaybeIgnored)
	}
	p.leases.Silent(silence) // the next containers with a retained lease do not wait for the server
	return a, err
}

// reuseLease assigns the address of a retained lease without contacting the server; the renewal loop confirms the lease
// later. silence is the error that showed the server to be unreachable.
func (i *IPAM) reuseLease(ctx context.Context, p *pool, r addressRequest, silence error) (netip.Addr, error) {
	p.mu.Lock()
	key, _, _ := p.clientKey(&r, i.now())
	p.mu.Unlock()
	i.chooseClient(ctx, p, r, key, r.want) // the client may bring a lease from another network
	q := i.holdRetained(p, &r, silence)
	if q == nil {
		return netip.Addr{}, errNoRetainedLease
	}
	if err := i.recordWithoutServer(ctx, q, r); err != nil {
		return netip.Addr{}, err
	}
	a, ends := q.record.Lease.Address.Addr(), q.record.Lease.Granted.Add(q.record.Lease.Valid)
	i.bind(ctx, p, a, r)
	i.clients.Leased(ctx, p.Pool, leases.NameOf(q.record.Key), a)
	i.dhcp.Wake()
	log := i.log.WithField("pool", p.Prefix.String()).WithError(silence)
	if !ends.After(i.now()) {
		log.Warnf("a container gets its reserved address %s without a lease; weft requests one when a DHCP server answers", a)
		return a, nil
	}
	log.Warnf("a container gets %s from an earlier lease, which ends %s; weft confirms it when the DHCP server answers", a, ends.Format(time.RFC3339))
	return a, nil
}

// recordWithoutServer gives a held lease its client, and writes its records. If that fails, the address is released.
func (i *IPAM) recordWithoutServer(ctx context.Context, q *leaseRequest, r addressRequest) error {
	p := q.pool
	// Use the same client identity as for a new lease: the endpoint's own MAC address and options arrive later.
	p.mu.Lock()
	reservation, _ := p.Reservation(leases.NameOf(q.record.Key))
	p.mu.Unlock()
	a := q.record.Lease.Address.Addr()
	chosen := i.chooseClient(ctx, p, r, q.record.Key, a) // the key is in use now, so no other network can take this client
	client := i.clientIdentity(p, chosen, q.record.Key, reservation.MAC)
	p.mu.Lock()
	q.held.Station = client
	p.mu.Unlock()
	err := p.leases.Put(ctx, q.held)
	if err == nil {
		err = i.writeLeasedAddress(ctx, q, r)
	}
	if err != nil {
		i.releaseOffer(ctx, q)
	}
	return err
}

// holdRetained finds the retained lease for a request and marks its address. It returns nil if there is none. A
// reserved address needs no lease, because its container may be the DHCP server of the LAN.
func (i *IPAM) holdRetained(p *pool, r *addressRequest, silence error) *leaseRequest {
	elsewhere := i.leasedByOtherPools(p)
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil
	}
	key, _, _ := p.clientKey(r, i.now())
	want := r.want
	reservation, reserved := p.Reservation(leases.NameOf(key))
	if reserved && !want.IsValid() {
		want = reservation.Addr
	}
	available := func(key string, a netip.Addr) bool {
		if a != want && p.pinned(a) {
			return false
		}
		owner := p.ReservedFor(a)
		return !p.Taken(a) && !elsewhere[a] && (owner == "" || key == leases.NameKey(owner))
	}
	l := p.leases.Reuse(key, want, available, silence)
	if l == nil && reserved && want == reservation.Addr && available(key, want) {
		l = p.leases.Assume(key, want, silence)
	}
	if l == nil {
		return nil
	}
	return p.holdLease(*r, l, i.now())
}

// holdLease marks the address of a lease that was added without an offer; p.mu is held.
func (p *pool) holdLease(r addressRequest, l *leases.Lease, now time.Time) *leaseRequest {
	a := l.Lease.Address.Addr()
	q := &leaseRequest{pool: p, record: l.Record, held: l, busy: p.beginWrite(a)}
	p.Use(r.id.Sub)
	p.Take(a)
	p.Await(a, now, "") // the endpoint cannot exist before this call returns
	return q
}

// leasedByOtherPools returns the addresses that containers of other networks on a pool's link have leased.
func (i *IPAM) leasedByOtherPools(p *pool) map[netip.Addr]bool {
	leased := map[netip.Addr]bool{}
	for _, b := range i.leaseTables() {
		if b == p.leases || !b.Beside(p.leases) {
			continue
		}
		b.Lock()
		for _, l := range b.All() {
			leased[l.Lease.Address.Addr()] = true
		}
		b.Unlock()
	}
	return leased
}
