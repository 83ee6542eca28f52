package leases

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"sync"
	"time"

	"github.com/weftnet/weft/internal/clock"
	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/internal/errtext"
	"github.com/weftnet/weft/internal/supervise"
)

// These constants time the extension of leases. RFC 2131, 4.4.5 says to wait half of the time until T2, and after T2
// half of the time until expiry, but at least one minute. Leases of a few minutes cannot wait that long.
const (
	extendPause   = time.Minute
	extendAtOnce  = 8 // the maximum number of concurrent lease extensions per pool
	leaseFraction = 10
	writeTime     = 10 * time.Second
	// leastRenew is the minimum time before a lease is extended, whatever the server says.
	leastRenew = 10 * time.Second
)

// dueAt returns the time to extend a lease: up to a tenth before T1, at random, because hosts that started at the same
// time would otherwise renew at the same time forever. It is no sooner than leastRenew or, for a short lease, half of
// its duration.
func dueAt(l dhcp.Lease) time.Time {
	return l.Granted.Add(max(l.Renew-rand.N(l.Renew/10+1), min(leastRenew, l.Valid/2)))
}

// Wake signals that the time of the next extension may have changed.
func (m *Manager) Wake() { supervise.Wake(m.due) }

// resumeCheckInterval is the time between checks whether the machine was suspended, the date was set, or a link's
// carrier is back. Timers stand still while the machine is suspended.
const resumeCheckInterval = 10 * time.Second

// Run extends leases, each when it is due, until ctx ends.
func (m *Manager) Run(ctx context.Context) error {
	var running sync.WaitGroup
	defer running.Wait()
	m.CheckResume(ctx)
	for {
		m.FollowDate(ctx)
		wait := resumeCheckInterval
		if at, ok := m.Next(); ok {
			wait = min(wait, at.Sub(clock.Now()))
		}
		select {
		case <-ctx.Done():
			return nil
		case <-m.due:
		case <-clock.After(wait):
			m.CheckResume(ctx)
			m.ExtendDue(ctx, &running)
		}
	}
}

// Next returns the time of the next extension.
func (m *Manager) Next() (at time.Time, ok bool) {
	for _, t := range m.tables() {
		t.Lock()
		for a, l := range t.leases {
			if t.extendsLocked(a, l) && (!ok || l.Next.Before(at)) {
				at, ok = l.Next, true
			}
		}
		t.Unlock()
	}
	return at, ok
}

// extendsLocked reports whether a lease is extended when due: not if that is already under way, and not
// while its address is being assigned or released. The pool's lock is held.
func (t *Table) extendsLocked(a netip.Addr, l *Lease) bool { return l.extending == nil && t.Settled(a) }

// ExtendDue starts to extend all leases that are due. A server that does not reply delays only the leases of its own
// pool.
func (m *Manager) ExtendDue(ctx context.Context, running *sync.WaitGroup) {
	for _, t := range m.tables() {
		if !t.anyDue(m.now()) {
			continue
		}
		unused := t.Unused()
		t.Lock()
		for a, l := range t.leases {
			switch {
			case !t.extendsLocked(a, l) || l.Next.After(m.now()):
			case unused(a):
				l.Next = m.now().Add(extendPause)
			default:
				running.Go(t.extending(ctx, l))
			}
		}
		t.Unlock()
	}
}

// extending marks a lease as being extended, and returns the function that does it.
func (t *Table) extending(ctx context.Context, l *Lease) (run func()) {
	ctx, stop := context.WithCancel(ctx)
	done := make(chan struct{})
	l.stop, l.extending = stop, done
	return func() {
		defer t.manager.Wake()
		defer close(done)
		defer stop()
		select {
		case t.extendSlots <- struct{}{}:
			t.extendOne(ctx, l)
			<-t.extendSlots
		case <-ctx.Done():
		}
		t.Lock()
		l.stop, l.extending = nil, nil
		t.Unlock()
	}
}

// anyDue reports whether a lease of the pool is due.
func (t *Table) anyDue(now time.Time) bool {
	t.Lock()
	defer t.Unlock()
	for a, l := range t.leases {
		if t.extendsLocked(a, l) && !l.Next.After(now) {
			return true
		}
	}
	return false
}

// acquireRefused requests the address of a refused lease as a new lease. If that fails too, it returns the refusal.
func (t *Table) acquireRefused(ctx context.Context, client dhcp.Identity, had dhcp.Lease, refusal error) (dhcp.Lease, error) {
	got, err := t.manager.AcquireAfter(ctx, t.link, client, had.Address.Addr(), t.subnet, func(offer dhcp.Lease) error {
		if !sameServer(had, offer) {
			return dhcp.ErrNoOffer
		}
		return nil
	})
	if err != nil {
		return got, refusal
	}
	return got, nil
}

// extend extends a lease. If the lease has expired, was refused or was lost by the server, it requests the same address
// as a new lease. As long as the server that granted a lease replies, no other server can replace it before T2 (RFC
// 2131, 4.4.5), because anybody on the LAN may reply.
//
// If a server has lost a lease, ISC dhcpd grants the address if it is free. Kea and dnsmasq do not answer unless they
// are authoritative; then Kea refuses and dnsmasq grants.
func (t *Table) extend(ctx context.Context, l *Lease) (dhcp.Lease, error) {
	t.Lock()
	had, client, again := l.Lease, l.Identity, l.lostByServer || l.refused
	unconfirmed := l.unconfirmed
	t.Unlock()
	client.Running = true
	age := t.manager.now().Sub(had.Granted)
	var silence error
	anyServer := age >= had.Rebind
	if age < had.Valid && !again {
		got, err := t.manager.Extend(ctx, t.link, client, had)
		switch {
		case errors.Is(err, dhcp.ErrSilent):
			silence, anyServer = err, true // accept any server's offer, since dnsmasq also stays silent about a lease that it has lost
		case errors.Is(err, dhcp.ErrRefused) && unconfirmed: // weft may have released the lease when the container stopped
			return t.acquireRefused(ctx, client, had, err)
		default:
			return got, err
		}
	}
	got, err := t.manager.AcquireAfter(ctx, t.link, client, had.Address.Addr(), t.subnet, func(offer dhcp.Lease) error {
		if anyServer || sameServer(had, offer) {
			return nil
		}
		return fmt.Errorf("%w: %s offers %s, which %s granted: there are two DHCP servers on %s",
			dhcp.ErrNoOffer, offer.Server, offer.Address.Addr(), had.Server, t.link)
	})
	switch {
	case err == nil, silence == nil:
		return got, err
	case errors.Is(err, dhcp.ErrSilent):
		return got, silence
	case dhcp.RefusedByGrantor(err, had): // a server that is not authoritative refuses only by offering another address
		return got, err
	}
	return got, fmt.Errorf("%w to the renewal; requesting a new lease failed too: %s", dhcp.ErrSilent, err.Error())
}

// extendOne extends one lease. If the lease has expired or was refused, the container keeps using
// the address, because nothing could take it away. The same address is then requested as a new
// lease.
func (t *Table) extendOne(ctx context.Context, l *Lease) {
	m, a := t.manager, l.Lease.Address.Addr()
	got, err := t.extend(ctx, l)
	if errors.Is(err, dhcp.ErrRefused) {
		got, err = t.completeChange(ctx, l, err)
	}
	if ctx.Err() != nil {
		return
	}
	m.noteAnswer(t.link, a.Is6(), err, false)
	old, ends, ok := t.applyRenewal(a, l, got, err)
	if !ok {
		return
	}
	before, had, wasWithdrawn := old.LastError, old.Lease, old.withdrawn()
	subject, wasRefused := old.subject(), old.Refused()
	log := m.log.WithField("pool", t.subnet.String())
	switch {
	case errors.Is(err, dhcp.ErrRefused) && !wasRefused && before != "":
		log.WithError(err).Warnf("the lease of %s is refused now, and another device may get the address: see weft doctor", subject)
	case err != nil && before == "":
		log.WithError(err).Warnf("the lease of %s, which ends %s, was not extended: its container keeps the address, and weft tries again",
			subject, ends.Format(time.RFC3339))
	case err == nil && before != "":
		log.Infof("the lease of %s is extended again", subject)
		m.renewSoon(t.link, (*Lease).unanswered) // the server replies again, so renew the other leases that got no reply
	}
	if err != nil {
		newRefusal := errors.Is(err, dhcp.ErrRefused) && !wasWithdrawn // stored, so that the lease is not reused after a reboot
		if newRefusal || old.unrecorded {
			t.record(ctx, l)
		}
		return
	}
	if !sameServer(had, got) { // a new server has replaced the one that granted the lease
		m.renewSoon(t.link, func(o *Lease) bool { return sameServer(o.Lease, had) })
	}
	t.LogChange(old.Record, Record{Key: old.Key, Identity: old.Identity, Lease: got})
	t.warnOfChanges(had, got)
	t.record(ctx, l)
	m.RecordGrant(ctx, a, old.Identity)
}

// applyRenewal notes the outcome of a renewal, and returns the lease as it was before and its new end. ok is false if
// the address is being released.
func (t *Table) applyRenewal(a netip.Addr, l *Lease, got dhcp.Lease, err error) (old Lease, ends time.Time, ok bool) {
	t.Lock()
	defer t.Unlock()
	if t.leases[a] != l || !t.Settled(a) {
		return Lease{}, time.Time{}, false
	}
	old = *l
	t.noteLocked(l, got, err)
	return old, clock.Date(l.Expires(), t.manager.now()), true
}

// record writes a lease to disk after the server has replied to a request to extend it. If that fails, the lease
// is due again soon, which repeats the write.
func (t *Table) record(ctx context.Context, l *Lease) {
	ctx, cancel := context.WithTimeout(ctx, writeTime)
	defer cancel()
	err := t.Put(ctx, l)
	if err != nil {
		t.manager.log.WithField("pool", t.subnet.String()).WithError(err).Debug("recording a lease failed")
	}
	t.Lock()
	defer t.Unlock()
	l.unrecorded = err != nil
	retry := t.manager.now().Add(l.least())
	if l.unrecorded && retry.Before(l.Next) {
		l.Next = retry
	}
}

// noteLocked stores the result of an extension. The pool's lock is held.
func (t *Table) noteLocked(l *Lease, got dhcp.Lease, err error) {
	now := t.manager.now()
	l.lostByServer = false // if the server still does not know the lease, the next request shows that
	l.refused = errors.Is(err, dhcp.ErrRefused)
	switch {
	case err == nil:
		l.LastError = ""
		l.lost = false
		l.Took(got)
		t.countLocked(Counts{Extended: 1})
	case l.refused:
		l.LastError, l.Next = errtext.LeaseRefused+err.Error(), now.Add(l.least())
		l.withdraw()
		l.lost = true
		t.countLocked(Counts{Refused: 1})
	default:
		end := l.Lease.Granted.Add(l.Lease.Rebind)
		if !now.Before(end) {
			end = l.Expires()
		}
		l.LastError, l.Next = err.Error(), now.Add(max(end.Sub(now)/2, l.least()))
		t.countLocked(Counts{Silent: 1})
	}
	soon := now.Add(confirmPause)
	if err != nil && l.unconfirmed && soon.Before(l.Next) && soon.Before(l.Expires()) {
		l.Next = soon
	}
	if err == nil || l.refused {
		l.unconfirmed = false
	}
	if ended := err != nil && now.After(l.Expires()); ended != l.ended {
		l.ended = ended
		if ended {
			t.countLocked(Counts{Expired: 1})
		}
	}
}

// least returns the minimum time to wait after a request that got no reply.
func (l *Lease) least() time.Duration {
	if l.Pending() {
		return extendPause
	}
	return min(extendPause, max(l.Lease.Valid/leaseFraction, time.Second))
}
