package leases

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/internal/loops"
)

// Timing of extensions. RFC 2131, 4.4.5: wait half of the time until T2, and after T2 half of the
// time until the end, but at least one minute. Leases of a few minutes cannot wait that long.
const (
	extendPause   = time.Minute
	extendAtOnce  = 8 // at the same time
	leaseFraction = 10
	writeTime     = 10 * time.Second
	// leastRenew is the least time before a lease is extended, whatever the server says.
	leastRenew = 10 * time.Second
)

// dueAt returns the time to extend a lease: up to a tenth before T1, at random, because hosts that
// started at the same time would otherwise ask at the same time for ever. For a short lease, it is at
// most half of its duration.
func dueAt(l dhcp.Lease) time.Time {
	return l.Granted.Add(max(l.Renew-rand.N(l.Renew/10+1), min(leastRenew, l.Valid/2)))
}

// Wake signals that the time of the next extension may have changed.
func (h *Host) Wake() { loops.Wake(h.due) }

// lookTime is the time between checks whether the machine slept or a link's carrier is back. While
// the machine sleeps, timers stand still too.
const lookTime = 10 * time.Second

// Run extends leases, each when it is due, until ctx ends.
func (h *Host) Run(ctx context.Context) error {
	var running sync.WaitGroup
	defer running.Wait()
	h.CheckResume()
	for {
		var due <-chan time.Time
		if at, ok := h.Next(); ok {
			due = time.After(min(time.Until(at), lookTime))
		}
		select {
		case <-ctx.Done():
			return nil
		case <-h.due:
		case <-due:
			h.CheckResume()
			h.ExtendDue(ctx, &running)
		}
	}
}

// Next returns the time of the next extension.
func (h *Host) Next() (at time.Time, ok bool) {
	for _, b := range h.books() {
		b.Lock()
		for a, l := range b.leases {
			if b.extends(a, l) && (!ok || l.Next.Before(at)) {
				at, ok = l.Next, true
			}
		}
		b.Unlock()
	}
	return at, ok
}

// extends reports whether a lease is extended when due: not if that is already under way, and not
// while its address is being assigned or released.
func (b *Book) extends(a netip.Addr, l *Lease) bool { return l.extending == nil && b.Settled(a) }

// ExtendDue starts to extend all leases that are due. A server that does not answer delays only the
// leases of its own pool.
func (h *Host) ExtendDue(ctx context.Context, running *sync.WaitGroup) {
	for _, b := range h.books() {
		if !b.anyDue(h.now()) {
			continue
		}
		unused := b.Unused()
		b.Lock()
		for a, l := range b.leases {
			switch {
			case !b.extends(a, l) || l.Next.After(h.now()):
			case unused(a):
				l.Next = h.now().Add(extendPause)
			default:
				running.Go(b.extending(ctx, l))
			}
		}
		b.Unlock()
	}
}

// extending marks a lease as being extended, and returns the function that does it.
func (b *Book) extending(ctx context.Context, l *Lease) (ask func()) {
	ctx, stop := context.WithCancel(ctx)
	done := make(chan struct{})
	l.stop, l.extending = stop, done
	return func() {
		defer b.host.Wake()
		defer close(done)
		defer stop()
		select {
		case b.asks <- struct{}{}:
			b.extendOne(ctx, l)
			<-b.asks
		case <-ctx.Done():
		}
		b.Lock()
		l.stop, l.extending = nil, nil
		b.Unlock()
	}
}

// anyDue reports whether a lease of the pool is due.
func (b *Book) anyDue(now time.Time) bool {
	b.Lock()
	defer b.Unlock()
	for a, l := range b.leases {
		if b.extends(a, l) && !l.Next.After(now) {
			return true
		}
	}
	return false
}

// extend extends a lease. If the lease has expired, was refused or was forgotten, it requests the
// same address as a new lease. As long as the server that granted a lease answers, no other server
// can replace it before T2 (RFC 2131, 4.4.5): anybody on the LAN may answer.
func (b *Book) extend(ctx context.Context, l *Lease) (dhcp.Lease, error) {
	b.Lock()
	had, client, again := l.Lease, l.Station, l.forgotten || strings.HasPrefix(l.Trouble, refused)
	b.Unlock()
	age := b.host.now().Sub(had.Granted)
	var silence error
	whoever := age >= had.Rebind
	if age < had.Valid && !again {
		got, err := b.host.Extend(ctx, b.link, client, had)
		if !errors.Is(err, dhcp.ErrSilent) {
			return got, err
		}
		silence, whoever = err, true // dnsmasq, too, is silent about a lease that it has lost
	}
	got, err := b.host.AcquireAfter(ctx, b.link, client, had.Address.Addr(), b.subnet, func(offer dhcp.Lease) error {
		if whoever || sameServer(had, offer) {
			return nil
		}
		return fmt.Errorf("%w: %s offers %s, which %s granted: there are two DHCP servers on %s", dhcp.ErrNoOffer, offer.Server, offer.Address.Addr(), had.Server, b.link)
	})
	if err != nil && silence != nil {
		err = fmt.Errorf("%w; requesting a new lease failed too: %s", silence, err.Error())
	}
	return got, err
}

// extendOne extends one lease. If the lease has expired or was refused, the container keeps using
// the address, because nothing could take it away. The same address is then requested as a new
// lease.
func (b *Book) extendOne(ctx context.Context, l *Lease) {
	h, a := b.host, l.Lease.Address.Addr()
	got, err := b.extend(ctx, l)
	if ctx.Err() != nil {
		return
	}
	h.noteAnswer(b.link, a.Is6(), err, false)
	b.Lock()
	if b.leases[a] != l || !b.Settled(a) { // it is being released
		b.Unlock()
		return
	}
	before, had := l.Trouble, l.Lease
	b.note(l, got, err)
	ends := l.Expires()
	b.Unlock()
	log := h.log.WithField("pool", b.subnet.String())
	switch {
	case err != nil && before == "":
		log.WithError(err).Warnf("the lease of %s, which ends %s, was not extended: its container keeps the address, and weft tries again", a, ends.Format(time.RFC3339))
	case err == nil && before != "":
		log.Infof("the lease of %s is extended again", a)
		h.renewSoon(b.link, (*Lease).unanswered) // the server is back for the other leases, too
	}
	if err != nil {
		return
	}
	if !sameServer(had, got) { // this server has replaced the other
		h.renewSoon(b.link, func(o *Lease) bool { return sameServer(o.Lease, had) })
	}
	b.warnOfChanges(had, got)
	ctx, cancel := context.WithTimeout(ctx, writeTime)
	defer cancel()
	if err := b.Put(ctx, l); err != nil {
		log.WithError(err).Debug("recording an extended lease failed")
	}
}

// note stores the result of an extension.
func (b *Book) note(l *Lease, got dhcp.Lease, err error) {
	now := b.host.now()
	l.forgotten = false // if it still is, the next request shows it
	switch {
	case err == nil:
		l.Trouble = ""
		l.Took(got)
		b.count(Counts{Extended: 1})
	case errors.Is(err, dhcp.ErrRefused):
		l.Trouble, l.Next = refused+": "+err.Error(), now.Add(l.least())
		b.count(Counts{Refused: 1})
	default:
		end := l.Lease.Granted.Add(l.Lease.Rebind)
		if !now.Before(end) {
			end = l.Expires()
		}
		l.Trouble, l.Next = err.Error(), now.Add(max(end.Sub(now)/2, l.least()))
		b.count(Counts{Silent: 1})
	}
	if ended := err != nil && now.After(l.Expires()); ended != l.ended {
		l.ended = ended
		if ended {
			b.count(Counts{Expired: 1})
		}
	}
}

// refused is the prefix of Trouble if the server has withdrawn the lease.
const refused = "refused"

// least returns the least time to wait after a request without an answer.
func (l *Lease) least() time.Duration {
	return min(extendPause, max(l.Lease.Valid/leaseFraction, time.Second))
}
