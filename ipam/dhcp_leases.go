package ipam

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"time"

	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/book"
	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/networks"
	"github.com/weftnet/weft/ipam/space"
)

// books returns the lease books of all DHCP pools.
func (i *IPAM) books() (out []*leases.Book) {
	for _, p := range i.poolsWhere(func(k space.Pool) bool { return k.DHCP() != "" }) {
		out = append(out, p.leases)
	}
	return out
}

// extend releases the leases of deleted pools, and then extends the others until ctx ends.
func (i *IPAM) extend(ctx context.Context) error {
	if release, err := i.lockChanges(ctx, atServer); err == nil {
		for k := range i.stray {
			i.releaseOrphanLeases(ctx, k)
		}
		release()
	}
	return i.dhcp.Run(ctx)
}

// answerTime is the part of a call's time that is left for its answer.
const answerTime = time.Second

// beforeAnswer ends a request to a server before the call itself ends, so that the answer can say
// what the server did.
func beforeAnswer(ctx context.Context) (context.Context, context.CancelFunc) {
	if end, ok := ctx.Deadline(); ok {
		return context.WithDeadline(ctx, end.Add(-answerTime))
	}
	return context.WithCancel(ctx)
}

// dhcpServer is the authority for pools whose addresses a DHCP server leases. The leases are
// recorded on this host's disk.
type dhcpServer struct{ local }

func (s dhcpServer) keep(ctx context.Context, t *networks.Terms, beside store.Batch) error {
	if err := s.dhcp.Identify(ctx); err != nil {
		return err
	}
	s.releaseOrphanLeases(ctx, t.Pool)
	return s.local.keep(ctx, t, beside)
}

// take leases an address, unless the request is for a gateway. If the user chose none, and no server answered when the
// network was created, it asks again for the router.
func (s dhcpServer) take(ctx context.Context, p *pool, r addressRequest) (netip.Addr, bool, error) {
	if r.kind == book.Gateway {
		if !r.want.IsValid() {
			var err error
			if r.want, err = s.router(ctx, p); err != nil {
				return r.want, false, err
			}
		}
		return s.pick(ctx, p, r)
	}
	a, err := s.leaseOrFallback(ctx, p, r)
	return a, r.want.IsValid(), err
}

// release tells the server after it has deleted the record: if the pool's record stayed on disk,
// nobody would release it again.
func (s dhcpServer) release(ctx context.Context, p *pool, a netip.Addr, beside store.Batch) error {
	if err := s.local.release(ctx, p, a, beside); err != nil {
		return err
	}
	if !a.IsValid() {
		return p.leases.Drop(ctx)
	}
	s.endLease(ctx, p, a)
	return nil
}

// lease leases an address of a pool. No lock is held while the server is asked.
func (i *IPAM) lease(ctx context.Context, p *pool, r addressRequest) (netip.Addr, error) {
	ctx, cancel := beforeAnswer(ctx)
	defer cancel()
	p.mu.Lock()
	p.Use(r.id.Sub)
	if p.closed {
		p.mu.Unlock()
		return netip.Addr{}, errPoolGone
	}
	if owner := p.ReservedFor(r.want); owner != "" && r.name != "" && r.name != owner {
		defer p.mu.Unlock()
		return netip.Addr{}, p.reservedError(r.want, owner)
	}
	lost := p.Expire(i.now())
	key, hint, mac := p.clientKey(&r, i.now())
	p.leases.Use(key)
	_, reserved := p.Reservation(r.name)
	p.mu.Unlock()
	i.forgetNames(ctx, p, lost)

	q := &leaseRequest{pool: p, record: leases.Record{Version: store.RecordVersion, Key: key, Station: i.clientIdentity(p, key, mac)}}
	a, err := i.acquireLease(ctx, q, r, cmp.Or(r.want, hint))
	if (errors.Is(err, dhcp.ErrRefused) || errors.Is(err, dhcp.ErrNoOffer)) && !r.want.IsValid() && hint.IsValid() && !reserved {
		a, err = i.acquireLease(ctx, q, r, netip.Addr{})
	}
	if errors.Is(err, dhcp.ErrRefused) && r.want.IsValid() {
		err = i.explainRefusal(ctx, p, r, err)
	}
	if errors.Is(err, dhcp.ErrRefused) && r.want.IsValid() && p.reserves(r.want) == "" {
		err = fmt.Errorf("%w; if it reserves %s for a MAC address, run `weft address reserve CONTAINER %s MAC`", err, r.want, r.want)
	}
	if err != nil {
		if errors.Is(err, dhcp.ErrRefused) {
			q.refuse()
		}
		i.releaseOffer(ctx, q)
	}
	p.mu.Lock()
	owner := p.ReservedFor(a)
	if q.held != nil {
		q.held.Asking = false
	}
	if err != nil {
		p.leases.Unuse(key)
	}
	p.mu.Unlock()
	if err != nil {
		return netip.Addr{}, err
	}
	if owner != "" && owner != r.name && !r.want.IsValid() {
		i.log.WithField("pool", p.Prefix.String()).Warnf("the DHCP server has leased %s, which is reserved for %s, to another container; reserve it on the server too, or choose one outside the server's range", a, owner)
	}
	i.bind(ctx, p, a, r)
	i.dhcp.Wake()
	return a, nil
}

// explainRefusal returns the reason why a server refuses an address requested by number, if it is known
// here. The server only says that it offers another one.
func (i *IPAM) explainRefusal(ctx context.Context, p *pool, r addressRequest, refusal error) error {
	if in, l := i.dhcp.Find(r.want, p.leases.Beside); in != nil {
		return fmt.Errorf("address %s of pool %s: %s has it; choose another, or remove that container first", r.want, p.Prefix, l.Who())
	}
	if err := i.checkConflict(ctx, r.id, r.want); err != nil && ctx.Err() == nil {
		return err
	}
	return refusal
}

// reserves returns the name that an address is reserved for.
func (p *pool) reserves(a netip.Addr) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.ReservedFor(a)
}

// leaseRequest is a pending request for a lease.
type leaseRequest struct {
	pool   *pool
	record leases.Record
	held   *leases.Lease // the lease that is marked and recorded; nil before
	busy   *busy         // the mark of its address; nil once it is no longer ours
}

// acquireLease requests a lease and records it.
func (i *IPAM) acquireLease(ctx context.Context, q *leaseRequest, r addressRequest, want netip.Addr) (netip.Addr, error) {
	l, err := q.pool.leases.Acquire(ctx, q.record.Station, want, func(offer dhcp.Lease) error {
		q.refuse()
		i.releaseOffer(ctx, q) // release the previous offer, if any
		return i.holdOffer(ctx, q, r, offer)
	})
	if err != nil {
		return netip.Addr{}, err
	}
	return l.Address.Addr(), i.recordLease(ctx, q, r, l)
}

// refuse notes that the server has refused the lease that is held: there is nothing to release.
func (q *leaseRequest) refuse() {
	if q.busy == nil {
		return
	}
	q.pool.mu.Lock()
	defer q.pool.mu.Unlock()
	q.held.Void = true
}

// holdOffer marks an address that the server offers, and records the lease before it is granted. It
// rejects an address that is known to be taken.
func (i *IPAM) holdOffer(ctx context.Context, q *leaseRequest, r addressRequest, offer dhcp.Lease) error {
	p, a := q.pool, offer.Address.Addr()
	for {
		o := p
		if in, _ := i.dhcp.Find(a, p.leases.Beside); in != nil { // perhaps another network's on that LAN
			o = in.Pool.(owner).pool
		}
		o.mu.Lock()
		b := o.busy[a]
		switch {
		case p == o && p.closed:
			p.mu.Unlock()
			return errPoolGone
		case b != nil && b.queued:
			o.mu.Unlock()
			return fmt.Errorf("address %s of pool %s: offered by the DHCP server, but still being released; try again", a, p.Prefix)
		case b != nil: // just released, and the server already knows
			o.mu.Unlock()
			if err := p.waitWritten(ctx, a, b); err != nil {
				return err
			}
			continue
		case p != o || p.Taken(a):
			o.mu.Unlock()
			return p.leases.Taken(ctx, q.record.Station, offer)
		}
		if r.want != a {
			if err := p.leases.Again(offer); err != nil {
				p.mu.Unlock()
				return err
			}
		}
		q.held = &leases.Lease{Record: q.record, Asking: true}
		q.held.Took(offer)
		q.busy = p.beginWrite(a)
		p.Take(a)
		p.leases.Add(q.held)
		p.Await(a, i.now(), "") // its endpoint cannot exist before the call ends
		p.mu.Unlock()
		return p.leases.Put(ctx, q.held)
	}
}

// releaseOffer releases the lease that is held, because the server may have granted it. If that fails, the cleanup loop
// retries.
func (i *IPAM) releaseOffer(ctx context.Context, q *leaseRequest) {
	if q.busy == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	_ = i.free(ctx, q.pool, q.held.Lease.Address.Addr(), q.busy)
	q.busy = nil
}

// recordLease completes the records of a granted lease: the lease, if it differs from the offer, then
// the address. If that fails, the lease is released.
func (i *IPAM) recordLease(ctx context.Context, q *leaseRequest, r addressRequest, got dhcp.Lease) error {
	p, a := q.pool, got.Address.Addr()
	p.mu.Lock()
	offer := q.held.Lease
	q.held.Took(got)
	p.mu.Unlock()
	if offer.Granted = got.Granted; !reflect.DeepEqual(offer, got) {
		if err := p.leases.Put(ctx, q.held); err != nil {
			return err
		}
	}
	if r.kind == book.Auto && r.name != "" {
		r.kind = book.Named
	}
	err := i.writeAddress(ctx, p, a, r, q.busy, false)
	q.busy = nil // on failure, the cleanup releases the lease
	if err == nil {
		p.leases.Granted(got)
	}
	return err
}

// endLease ends the lease of an address that was just freed. It releases the lease, unless a name is
// to get it again. The address is still busy.
func (i *IPAM) endLease(ctx context.Context, p *pool, a netip.Addr) {
	p.mu.Lock()
	l := p.leases.At(a)
	p.mu.Unlock()
	if l == nil {
		return
	}
	p.leases.Release(ctx, l, func() bool { return p.keeps(l) })
}

// keeps reports whether the name that a lease is for is to get the address again, and that is on
// disk; p.mu is held.
func (p *pool) keeps(l *leases.Lease) bool {
	a := l.Lease.Address.Addr()
	if name := p.ReservedFor(a); name != "" {
		return l.Key == leases.NameKey(name)
	}
	b := p.At(a)
	return b.Rev != 0 && l.Key == leases.NameKey(b.Name)
}
