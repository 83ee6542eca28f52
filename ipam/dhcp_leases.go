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
	"github.com/weftnet/weft/ipam/internal/throwaway"
	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/networks"
	"github.com/weftnet/weft/ipam/space"
)

// leaseTables returns the lease tables of all DHCP pools.
func (i *IPAM) leaseTables() (out []*leases.Book) {
	for _, p := range i.poolsWhere(func(k space.Pool) bool { return k.DHCP() != "" }) {
		out = append(out, p.leases)
	}
	return out
}

// extend releases the leases of deleted pools, and then renews the remaining leases until ctx ends.
func (i *IPAM) extend(ctx context.Context) error {
	if release, err := i.lockChanges(ctx, atServer); err == nil {
		for k := range i.stray {
			i.releaseOrphanLeases(ctx, k)
		}
		release()
	}
	return i.dhcp.Run(ctx)
}

// responseMargin is the part of a plugin call's timeout that is reserved for the response to the engine.
const responseMargin = time.Second

// withResponseMargin returns a context that ends shortly before the plugin call does, so that the response to the
// engine can still report what the server did.
func withResponseMargin(ctx context.Context) (context.Context, context.CancelFunc) {
	if end, ok := ctx.Deadline(); ok {
		return context.WithDeadline(ctx, end.Add(-responseMargin))
	}
	return context.WithCancel(ctx)
}

// dhcpServer is the authority for pools whose addresses a DHCP server leases. The leases are
// recorded on this host's disk.
type dhcpServer struct{ local }

func (s dhcpServer) savePool(ctx context.Context, t *networks.Terms, extra store.Batch) error {
	if err := s.dhcp.Identify(ctx); err != nil {
		return err
	}
	s.releaseOrphanLeases(ctx, t.Pool)
	return s.local.savePool(ctx, t, extra)
}

// allocate leases an address, unless the request is for a gateway. If the user chose no gateway, and no server
// responded when the network was created, it queries the server again for the router.
func (s dhcpServer) allocate(ctx context.Context, p *pool, r addressRequest) (netip.Addr, bool, error) {
	if r.kind == book.Gateway {
		if !r.want.IsValid() {
			var err error
			if r.want, err = s.router(ctx, p); err != nil {
				return r.want, false, err
			}
		}
		return s.pick(ctx, p, r)
	}
	s.noteRenamedLinks(ctx, p)
	if err := s.adoptPins(ctx, p, r.want); err != nil {
		return netip.Addr{}, false, err
	}
	a, err := s.leaseOrFallback(ctx, p, r)
	if s.mayPend(p, r, err) {
		a, err = s.assignPending(ctx, p, r, err)
	}
	if s.mayLackIPv6Lease(p, r, err) {
		a, err = s.assignWithoutIPv6Lease(ctx, p, r, err)
	}
	reserved := r.name != "" && p.reserves(a) == r.name
	return a, reserved, err
}

// release deletes the record first and then notifies the DHCP server: if the pool's record stayed on disk, nobody would
// release it again.
func (s dhcpServer) release(ctx context.Context, p *pool, a netip.Addr, extra store.Batch) error {
	if !a.IsValid() {
		s.clients.Detach(ctx, p.Pool, p.retainedLeases())
	}
	if err := s.local.release(ctx, p, a, extra); err != nil {
		return err
	}
	if !a.IsValid() {
		return p.leases.Drop(ctx)
	}
	s.endLease(ctx, p, a)
	return nil
}

// lease leases an address of a pool. No lock is held during the exchange with the server.
func (i *IPAM) lease(ctx context.Context, p *pool, r addressRequest) (netip.Addr, error) {
	ctx, cancel := withResponseMargin(ctx)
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
	keeps := p.Options.Keep != 0
	p.mu.Unlock()
	i.forgetNames(ctx, p, lost)

	client := i.chooseClient(ctx, p, r, key, r.want)
	previous := cmp.Or(p.retainedLeases()[key].Lease.Address.Addr(), client.AddressIn(p.Prefix))
	if keeps && !reserved { // the name's binding may be a fallback address, or lost to a throwaway container
		hint = cmp.Or(client.AddressIn(p.Prefix), hint)
	}
	q := &leaseRequest{pool: p, record: leases.Record{Version: store.RecordVersion, Key: key, Station: i.clientIdentity(p, client, key, mac)}}
	if r.name != "" && key == p.pinnedKey(r.want) { // Docker has been upgraded since the address was pinned
		q.record.Station.Name = i.clientIdentity(p, client, leases.NameKey(r.name), mac).Name
	}
	a, err := i.acquireLease(ctx, q, r, cmp.Or(r.want, hint))
	answered := serverAnswered(err)
	if errors.Is(err, dhcp.ErrRefused) && r.want.IsValid() {
		err = i.explainRefusal(ctx, p, r, err)
	}
	if answered && !i.mayPend(p, r, err) { // the retained lease may be for the endpoint's MAC address
		p.leases.ForgetClient(ctx, key)
	}
	if (errors.Is(err, dhcp.ErrRefused) || errors.Is(err, dhcp.ErrNoOffer)) && !r.want.IsValid() && hint.IsValid() && !reserved {
		a, err = i.acquireLease(ctx, q, r, netip.Addr{})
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
		q.held.SameAddress = err == nil && a == previous
	}
	if err != nil {
		p.leases.Unuse(key)
	}
	p.mu.Unlock()
	if err != nil {
		return netip.Addr{}, err
	}
	if owner != "" && owner != r.name && !r.want.IsValid() {
		i.log.WithField("pool", p.Prefix.String()).Warnf("the DHCP server has leased %s, which is reserved for %s, to another container; "+
			"reserve it on the server too, or choose one outside the server's range", a, owner)
	}
	p.leases.ForgetAddress(ctx, a)
	i.bind(ctx, p, a, r)
	i.clients.Leased(ctx, p.Pool, leases.NameOf(key), a)
	i.dhcp.Wake()
	return a, nil
}

// explainRefusal returns the reason why a DHCP server refuses an explicitly requested address, if this host knows the
// reason. The server itself only offers another address.
func (i *IPAM) explainRefusal(ctx context.Context, p *pool, r addressRequest, refusal error) error {
	if in, l := i.dhcp.Find(r.want, p.leases.Beside); in != nil {
		return fmt.Errorf("address %s of pool %s: %s has it; choose another, or remove that container first", r.want, p.Prefix, l.Who())
	}
	if err := i.checkConflict(ctx, p, r, r.want); err != nil && ctx.Err() == nil {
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
	held   *leases.Lease // the offered lease, once it is marked and recorded; nil before
	busy   *busy         // the busy mark of the lease's address; nil once this request has handed it over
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
		if in, _ := i.dhcp.Find(a, p.leases.Beside); in != nil { // the lease may belong to another network on the same LAN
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
		case b != nil: // the address was just released, and the server already knows of the release
			o.mu.Unlock()
			if err := p.waitWritten(ctx, a, b); err != nil {
				return err
			}
			continue
		case p != o || p.Taken(a):
			o.mu.Unlock()
			return p.leases.Taken(ctx, q.record.Station, offer)
		case r.want != a && p.pinnedKey(a) != "":
			p.mu.Unlock()
			return i.rejectPinnedOffer(ctx, p, q.record.Station, offer)
		}
		if r.want != a {
			if err := p.leases.Again(offer); err != nil {
				p.mu.Unlock()
				return err
			}
		}
		q.held = &leases.Lease{Record: q.record, Asking: true, Explicit: r.want.IsValid()}
		q.held.Took(offer)
		q.busy = p.beginWrite(a)
		p.Take(a)
		p.leases.Add(q.held)
		p.Await(a, i.now(), "") // the endpoint cannot exist before this call returns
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
	p := q.pool
	p.mu.Lock()
	offer := q.held.Lease
	q.held.Took(got)
	p.mu.Unlock()
	offer.Granted = got.Granted
	if !reflect.DeepEqual(offer, got) {
		if err := p.leases.Put(ctx, q.held); err != nil {
			return err
		}
	}
	err := i.writeLeasedAddress(ctx, q, r)
	if err == nil {
		p.leases.Granted(got)
	}
	return err
}

// writeLeasedAddress writes the record of the address whose lease is held, and ends its busy state.
func (i *IPAM) writeLeasedAddress(ctx context.Context, q *leaseRequest, r addressRequest) error {
	if r.kind == book.Auto && r.name != "" {
		r.kind = book.Named
	}
	err := i.writeAddress(ctx, q.pool, q.held.Lease.Address.Addr(), r, q.busy, false)
	q.busy = nil // on failure, the cleanup releases the lease
	return err
}

// endLease ends the lease of an address that was just freed and is still busy. It releases the lease, unless the
// address is kept for a name that the user chose.
func (i *IPAM) endLease(ctx context.Context, p *pool, a netip.Addr) {
	p.mu.Lock()
	l := p.leases.At(a)
	p.mu.Unlock()
	if l == nil {
		return
	}
	release := p.leases.Release
	if throwaway.Name(leases.NameOf(l.Key)) && p.reserves(a) == "" {
		release = p.leases.ReleaseThrowaway
	}
	release(ctx, l, func() bool { return p.keeps(l) })
}

// keeps reports whether a lease's address is reserved for, or bound on disk to, the container name that the lease
// belongs to, or is pinned; p.mu is held.
func (p *pool) keeps(l *leases.Lease) bool {
	a := l.Lease.Address.Addr()
	if p.keepsPinned(l) {
		return true
	}
	if name := p.ReservedFor(a); name != "" {
		return l.Key == leases.NameKey(name)
	}
	b := p.At(a)
	return b.Rev != 0 && l.Key == leases.NameKey(b.Name)
}
