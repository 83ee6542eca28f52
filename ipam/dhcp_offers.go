package ipam

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"time"

	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/internal/dhcprules"
	"github.com/weftnet/weft/ipam/leases"
)

// ask requests a lease and records it. want is the address to request, or zero. A refusal or silence is an answer, and
// no error.
func (i *IPAM) ask(ctx context.Context, q *leaseRequest, want netip.Addr) (netip.Addr, dhcprules.Answer, error) {
	p := q.pool
	q.asked = true
	exchange, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	liftLimit := q.limitOfferWait(ctx, cancel)
	defer liftLimit()
	client := q.record.Identity
	if q.rules.Fixed().IsValid() {
		// The server may offer another address because a device has answered its ping, and yet grant this one.
		// If the probe finds the device, the refusal stands, and a later probe names it.
		client.Insist = func() bool { return i.checkConflict(exchange, p, q.addressRequest, want) == nil }
	}
	got, err := p.leases.Acquire(exchange, client, want, func(offer dhcp.Lease) error {
		liftLimit()
		q.refuse()
		i.releaseOffer(ctx, q) // release the previous offer, if any
		if err := i.rejectReservedOffer(ctx, q, offer); err != nil {
			return err
		}
		if !want.IsValid() {
			if err := i.rejectDeclinedOffer(ctx, q, offer); err != nil {
				return err
			}
		}
		return i.holdOffer(ctx, q, offer)
	})
	if err == nil {
		err = i.recordLease(ctx, q, got)
	}
	answer := answerIn(err)
	if err == nil {
		a := got.Address.Addr()
		i.dhcp.RecordGrant(ctx, a, q.record.Identity)
		p.leases.ForgetClient(ctx, q.record.Key)
		i.noteLeased(ctx, p, q.addressRequest, q.record.Key, a, q.rules.Fixed().IsValid())
		return a, answer, nil
	}
	if answer == dhcprules.Refused {
		q.refuse()
	}
	i.releaseOffer(ctx, q)
	if answer == dhcprules.NotAsked {
		return netip.Addr{}, answer, err
	}
	// The refusal of a fixed address stands if its repetition gets no reply: the address may be a sleeping phone's.
	if !q.rules.Fixed().IsValid() || !errors.Is(q.failure, dhcp.ErrRefused) {
		q.failure = err
	}
	return netip.Addr{}, answerIn(q.failure), nil
}

// startWithoutServerTime is what a busy host is given to record and probe an address that no server has offered.
const startWithoutServerTime = 3 * time.Second

// limitOfferWait ends the wait for an offer early enough to start without one, if the container can. A timeout that the
// user has chosen stays. It returns a function that lifts the limit.
func (q *leaseRequest) limitOfferWait(ctx context.Context, end context.CancelCauseFunc) (lift func()) {
	deadline, limited := ctx.Deadline()
	if !limited || !q.serverOptional || q.record.Identity.Patience > 0 {
		return func() {}
	}
	left := time.Until(deadline)
	wait := max(left-startWithoutServerTime, left/2) // the server gets its chance even late in a call
	timer := time.AfterFunc(wait, func() { end(context.DeadlineExceeded) })
	return func() { timer.Stop() }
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
func (i *IPAM) holdOffer(ctx context.Context, q *leaseRequest, offer dhcp.Lease) error {
	p, a := q.pool, offer.Address.Addr()
	for {
		o := p
		if in, _ := i.dhcp.Find(a, p.leases.Beside); in != nil { // the lease may belong to another network on the same LAN
			o = in.Pool.(owner).pool
		}
		obstacle, err := i.markOffer(q, o, offer)
		switch {
		case err != nil:
			return err
		case obstacle.otherWrite != nil:
			if err := p.waitWritten(ctx, a, obstacle.otherWrite); err != nil {
				return err
			}
			continue
		case obstacle.released:
			continue
		case obstacle.lease != nil:
			return p.leases.TakenBy(ctx, *obstacle.lease, q.record.Identity, offer)
		case obstacle.taken:
			return p.leases.Taken(ctx, q.record.Identity, offer)
		case obstacle.pinned:
			return i.rejectPinnedOffer(ctx, p, q.record.Identity, offer)
		}
		return p.leases.Put(ctx, q.held)
	}
}

// offerObstacle says why an offered address was not marked. It is zero if it was.
type offerObstacle struct {
	otherWrite *busy // a write of the address that has to end first
	// lease is a copy of another container's lease. That container may stop at any moment, and an address that is then
	// found without a lease would be declined.
	lease    *leases.Record
	released bool // another network had a lease of the address a moment ago
	taken    bool // the address is taken without a lease
	pinned   bool
}

// markOffer makes an offer the request's lease in memory. p is the pool that has a lease of the address, or else the
// request's.
func (i *IPAM) markOffer(q *leaseRequest, p *pool, offer dhcp.Lease) (offerObstacle, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	a := offer.Address.Addr()
	b := p.busy[a]
	switch {
	case p == q.pool && p.closed:
		return offerObstacle{}, errPoolGone
	case b != nil && b.queued:
		return offerObstacle{}, fmt.Errorf("address %s of pool %s: offered by the DHCP server, but still being released; try again",
			a, q.pool.Prefix)
	case b != nil: // the address was just released, and the server already knows of the release
		return offerObstacle{otherWrite: b}, nil
	case p.leases.At(a) != nil && (p != q.pool || p.Taken(a)):
		return offerObstacle{lease: new(p.leases.At(a).Record)}, nil
	case p != q.pool:
		return offerObstacle{released: true}, nil
	case p.Taken(a):
		return offerObstacle{taken: true}, nil
	case q.want != a && p.pinnedKey(a) != "":
		return offerObstacle{pinned: true}, nil
	}
	if q.rules.Fixed() != a {
		if err := p.leases.Again(offer); err != nil {
			return offerObstacle{}, err
		}
	}
	l := &leases.Lease{Record: q.record, SameAddress: a == q.lastLeased, MaybeDeclined: q.maybeDeclined}
	l.Took(offer)
	p.leases.Add(l)
	q.holdLocked(l, i.now())
	return offerObstacle{}, nil
}

// holdLocked makes a lease the request's, and marks its address as taken and busy. The pool's lock is held.
func (q *leaseRequest) holdLocked(l *leases.Lease, now time.Time) {
	p, a := q.pool, l.Lease.Address.Addr()
	if q.held != nil {
		q.held.Asking = false
	}
	l.Asking = l.Key == q.rules.Client
	l.Explicit = q.want.IsValid()
	l.OwnMAC = q.ownMAC
	l.FirstRun = q.firstRun
	l.Started = now
	q.held = l
	q.busy = p.beginWriteLocked(a)
	p.Take(a)
	p.Await(a, now, "") // the endpoint cannot exist before this call returns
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
func (i *IPAM) recordLease(ctx context.Context, q *leaseRequest, got dhcp.Lease) error {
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
	err := i.writeLeasedAddress(ctx, q)
	if err == nil {
		p.leases.Granted(got)
	}
	return err
}

// writeLeasedAddress writes the record of the address whose lease is held, and ends its busy state.
func (i *IPAM) writeLeasedAddress(ctx context.Context, q *leaseRequest) error {
	r := q.addressRequest
	if r.kind == allocator.Auto && r.name != "" {
		r.kind = allocator.Named
	}
	err := i.writeAddress(ctx, q.pool, q.held.Lease.Address.Addr(), r, q.busy, false)
	q.busy = nil // on failure, the cleanup releases the lease
	return err
}
