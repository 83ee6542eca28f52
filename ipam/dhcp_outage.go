package ipam

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"go4.org/netipx"

	"github.com/weftnet/weft/internal/clock"
	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/options"
)

// errMaybeIgnored marks a silence that need not be an outage, because some servers ignore unknown MAC addresses.
var errMaybeIgnored = errors.New("the server may ignore unknown MAC addresses")

// useIdle assigns the address of an idle lease, which the renewal loop confirms later. It returns the zero Addr if
// another request was faster.
func (i *IPAM) useIdle(ctx context.Context, q *leaseRequest, a netip.Addr) (netip.Addr, error) {
	p := q.pool
	if !i.holdWithoutOffer(q, a, func() *leases.Lease { return p.leases.UseIdle(q.rules.Client, a, q.failure) }) {
		return netip.Addr{}, nil
	}
	p.mu.Lock()
	idle, ends := q.held.Record, clock.Date(q.held.Expires(), i.now())
	p.mu.Unlock()
	if idle.Key != q.record.Key { // the lease of another client without a name
		i.setClient(ctx, q, idle.Key)
	}
	if q.want.IsValid() && idle.Identity.MAC != q.record.Identity.MAC && errors.Is(q.failure, dhcp.ErrSilent) {
		q.failure = fmt.Errorf("%w; %w", q.failure, errMaybeIgnored)
	}
	if err := i.startWithoutServer(ctx, q, a); err != nil {
		return netip.Addr{}, err
	}
	i.log.WithField("pool", p.Prefix.String()).WithError(q.failure).
		Warnf("a container gets %s from an earlier lease, valid until %s; weft confirms it when the DHCP server answers", a, ends.Format(time.RFC3339))
	return a, nil
}

// useReserved assigns a reserved address that has no lease. It returns the zero Addr if the address is taken.
func (i *IPAM) useReserved(ctx context.Context, q *leaseRequest, a netip.Addr) (netip.Addr, error) {
	p := q.pool
	if !i.holdWithoutOffer(q, a, func() *leases.Lease { return p.leases.Assume(q.rules.Client, a, q.failure) }) {
		return netip.Addr{}, nil
	}
	if err := i.startWithoutServer(ctx, q, a); err != nil {
		return netip.Addr{}, err
	}
	i.log.WithField("pool", p.Prefix.String()).WithError(q.failure).
		Warnf("a container gets its reserved address %s without a lease; weft requests one when a DHCP server answers", a)
	return a, nil
}

// useFallback assigns an address of the fallback range, as in a pool without DHCP.
func (i *IPAM) useFallback(ctx context.Context, q *leaseRequest, fallback netipx.IPRange) (netip.Addr, error) {
	p, r := q.pool, q.addressRequest
	q.noteOutage()
	r.id = p.WithRange(fallback)
	if r.avoid.IsValid() {
		r.name = "" // the name moves after the probe
	} else if fallback.Contains(r.former) {
		r.want, r.kind = r.former, allocator.Named
	}
	a, _, err := i.pick(ctx, p, r)
	if err != nil && q.rules.LeaseOptional {
		i.log.WithField("pool", p.Prefix.String()).WithError(err).Infof("%s has no address for a container", options.Fallback)
		return netip.Addr{}, nil
	}
	if err != nil {
		return netip.Addr{}, fmt.Errorf("%w; and from %s=%s: %w", q.failure, options.Fallback, cmp.Or(r.id.RangeText(), p.Prefix.String()), err)
	}
	p.leases.ForgetAddress(ctx, a)
	i.log.WithField("pool", p.Prefix.String()).WithError(q.failure).Warnf("a container has %s from %s until it is created again", a, options.Fallback)
	return a, nil
}

// noteOutage lets the next containers start without waiting for the server, if this request has waited in vain.
func (q *leaseRequest) noteOutage() {
	if !q.asked {
		return
	}
	q.pool.mu.Lock()
	defer q.pool.mu.Unlock()
	q.pool.leases.Silent(q.failure)
}

// holdWithoutOffer marks a free address with the lease that add returns, and reports whether there is one. add is
// called with the pool's lock held.
func (i *IPAM) holdWithoutOffer(q *leaseRequest, a netip.Addr, add func() *leases.Lease) bool {
	p := q.pool
	if in, _ := i.dhcp.Find(a, p.leases.Beside); in != nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed || p.Taken(a) {
		return false
	}
	l := add()
	if l == nil {
		return false
	}
	q.holdLocked(l, i.now())
	return true
}

// startWithoutServer writes all records for a held lease that no server has confirmed.
func (i *IPAM) startWithoutServer(ctx context.Context, q *leaseRequest, a netip.Addr) error {
	q.noteOutage()
	if err := i.recordWithoutServer(ctx, q); err != nil {
		return err
	}
	i.noteLeased(ctx, q.pool, q.addressRequest, q.record.Key, a, q.rules.Fixed().IsValid())
	return nil
}

// recordWithoutServer gives a held lease the request's client, and writes the lease and the address. If that fails, the
// address is released.
func (i *IPAM) recordWithoutServer(ctx context.Context, q *leaseRequest) error {
	p := q.pool
	p.mu.Lock()
	q.held.Identity = q.record.Identity
	p.mu.Unlock()
	err := p.leases.Put(ctx, q.held)
	if err == nil {
		err = i.writeLeasedAddress(ctx, q)
	}
	if err != nil {
		i.releaseOffer(ctx, q)
	}
	return err
}
