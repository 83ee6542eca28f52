package leases

import (
	"bytes"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/weftnet/weft/internal/dhcp"
)

// weft rejects offers of addresses that it knows to be taken, because a DHCP server may wrongly consider them free. A
// server that was reset, as home routers are by a restart, has lost its leases. And a server does not know the
// addresses of LAN devices that do not use it.

const (
	// relearnTime limits the renewal of leases that the server has lost, because an address request waits for it.
	relearnTime = 3 * time.Second
	// crossing is a time margin for reordered messages: a lease requested at most this long before an offer may still
	// be unknown to the server.
	crossing = 200 * time.Millisecond
)

// Acquire leases an address for a client. It calls first with the offer; if first returns an error, the offer is not
// accepted. The timeout is shorter if the link's servers recently failed to reply.
func (t *Table) Acquire(ctx context.Context, s dhcp.Identity, want netip.Addr, first func(dhcp.Lease) error) (dhcp.Lease, error) {
	m, six := t.manager, t.subnet.Addr().Is6()
	m.CountSuspend() // The new lease must not age by it, and an idle one may be used if this request fails.
	short := s.Patience == 0 && m.unansweredLately(t.link, six)
	if short {
		s.Patience = shortTimeout
	}
	if six && t.leaseIsOptional() {
		short = true
		s.Patience = optionalTimeout
	}
	var l dhcp.Lease
	t.retireReplacedLeases()
	m.turnDownProbeOffer(ctx, t.link, s, want)
	err := t.sendDueReleases(ctx, s, want)
	if err == nil {
		l, err = m.AcquireAfter(ctx, t.link, s, want, t.subnet, first)
	}
	if err == nil {
		m.forgetProbeOffer(t.link, l.Address.Addr()) // a server that grants the address holds no offer of it
	}
	m.noteAnswer(t.link, six, err, short)
	t.forgetIfPrefixChanged(ctx, err)
	// Containers keep the network's mask even if the server now sends another: a wider mask would hide a container's
	// other networks.
	if err == nil && !six && l.Address.Bits() != t.subnet.Bits() && !l.Address.IsSingleIP() {
		m.log.WithField("pool", t.subnet.String()).Warnf("the DHCP server %s gives %s the mask of %s: containers keep the network's mask",
			l.Server, l.Address.Addr(), l.Address.Masked())
	}
	return l, err
}

// Granted counts and logs a lease that a container got.
func (t *Table) Granted(l dhcp.Lease) {
	granted := Record{Lease: l}
	t.Lock()
	t.countLocked(Counts{Granted: 1})
	t.optionalUntil = time.Time{}
	if held := t.leases[l.Address.Addr()]; held != nil {
		granted = held.Record
		held.acknowledged = true
		delete(t.declined, l.Address.Addr()) // if the device is still there, the probe finds it again
	}
	t.Unlock()
	t.logNew(granted)
	t.warnOfChanges(dhcp.Lease{}, l)
}

// warnOfChanges warns the administrator, once per network, if the server assigns an address from the range
// that it should leave alone, or names another router than before. before is the lease that was
// extended, or zero for a new one.
func (t *Table) warnOfChanges(before, l dhcp.Lease) {
	a := l.Address.Addr()
	t.Lock()
	inside := t.Fallback.Bounds().Contains(a) && !t.warnedFallback
	moved := before.Router.IsValid() && l.Router.IsValid() && l.Router != before.Router && l.Router != t.warnedRouter
	t.warnedFallback = t.warnedFallback || inside
	if moved {
		t.warnedRouter = l.Router
	}
	t.Unlock()
	log := t.manager.log.WithField("pool", t.subnet.String())
	if inside {
		log.Warnf("the DHCP server has leased %s, which is in dhcp_fallback=%s; exclude that range from the server's", a, t.Fallback.RangeText())
	}
	if moved {
		log.Warnf("the DHCP server now names router %s, before it was %s: running containers keep their gateway; see weft doctor",
			l.Router, before.Router)
	}
}

// Taken returns an error that says why an offer cannot be used. If no container has the address, this host keeps it for
// its network, and declines it. Otherwise, Taken is like [Table.TakenBy].
func (t *Table) Taken(ctx context.Context, to dhcp.Identity, offer dhcp.Lease) error {
	if in, l := t.manager.Find(offer.Address.Addr(), t.Beside); in != nil {
		return t.TakenBy(ctx, l, to, offer)
	}
	// Without a decline, a new router would offer the old one's address again and again.
	_ = t.manager.Decline(ctx, t.link, to, offer) // if this fails, the error below says what is wrong
	return t.takenError(offer, "which this host keeps for its network")
}

// TakenBy returns an error that says that another container has an offered address, with the lease l. It turns the
// offer down and renews that server's leases, so that the server knows them again. It skips that if the container got
// its lease only just now: a server offers one address to many clients that send requests at the same time.
func (t *Table) TakenBy(ctx context.Context, l Record, to dhcp.Identity, offer dhcp.Lease) error {
	m, a := t.manager, offer.Address.Addr()
	known := offer.Granted.Add(-crossing)
	switch {
	case l.Lease.Granted.After(known):
	case fromOtherServer(l.Lease, offer): // the offering server may have replaced the granting one, so renew the lease to find out
		m.renewSoon(t.link, func(o *Lease) bool { return o.Lease.Address.Addr() == a })
	default:
		if !sameClient(to, l.Identity) {
			_ = m.TurnDown(ctx, t.link, to, offer) // if turning the offer down fails, the leases are still renewed
		}
		m.relearn(ctx, t.link, func(o *Lease) bool {
			return !o.Pending() && !fromOtherServer(o.Lease, offer) && !o.Lease.Granted.After(known)
		})
	}
	return t.takenError(offer, "which "+l.Who()+" has")
}

func (t *Table) takenError(offer dhcp.Lease, holder string) error {
	return fmt.Errorf("%w: %s offers %s, %s: it has lost its leases, or another server on %s does not know of them; start the container again",
		dhcp.ErrNoOffer, offer.Server, offer.Address.Addr(), holder, t.link)
}

// Find returns the lease of an address and its lease table, among the tables for which match returns true. The table is
// nil if there is no such lease.
func (m *Manager) Find(a netip.Addr, match func(*Table) bool) (*Table, Record) {
	for _, t := range m.tables() {
		if r, ok := t.find(a, match); ok {
			return t, r
		}
	}
	return nil, Record{}
}

// find is [Manager.Find] for one lease table. It calls match with the pool's lock held.
func (t *Table) find(a netip.Addr, match func(*Table) bool) (Record, bool) {
	t.Lock()
	defer t.Unlock()
	if l := t.leases[a]; l != nil && match(t) {
		return l.Record, true
	}
	return Record{}, false
}

// Beside reports whether two lease tables belong to the same link. The networks of one LAN have a pool each, which the
// server does not distinguish.
func (t *Table) Beside(o *Table) bool { return t.manager.SameLink(t.link, o.link) }

// sameServer reports whether two leases or offers come from one server.
func sameServer(a, b dhcp.Lease) bool {
	return a.Server == b.Server && slices.Equal(a.ServerDUID, b.ServerDUID)
}

// fromOtherServer reports whether another server than the offering one has granted a lease. No server has granted that
// of [Table.Assume].
func fromOtherServer(l, offer dhcp.Lease) bool {
	hasServer := l.Server.IsValid() || len(l.ServerDUID) > 0
	return hasServer && !sameServer(l, offer)
}

// sameClient reports whether a server may take two clients for one, as with two containers whose MAC address or client
// identifier the user chose. If one of them releases an address, the other loses it.
func sameClient(a, b dhcp.Identity) bool {
	return a.MAC == b.MAC || a.ClientID != nil && bytes.Equal(a.ClientID, b.ClientID)
}

// Who names the container that has a lease.
func (r Record) Who() string {
	if r.Identity.Name == "" {
		return "another container of this host"
	}
	return "container " + r.Identity.Name + " of this host"
}

// relearn requests the matching leases of a link anew: a server loses them together, and would offer one taken address
// after the other. [Manager.ExtendDue] retries requests that get no reply in time.
func (m *Manager) relearn(ctx context.Context, link string, which func(*Lease) bool) {
	ctx, cancel := context.WithTimeout(ctx, relearnTime)
	defer cancel()
	var requests sync.WaitGroup
	for _, t := range m.tables() {
		if m.SameLink(t.link, link) {
			t.relearn(ctx, which, &requests)
		}
	}
	requests.Wait()
}

// relearn starts to request the matching leases of one pool anew, and adds the requests to the wait group.
func (t *Table) relearn(ctx context.Context, which func(*Lease) bool, requests *sync.WaitGroup) {
	t.Lock()
	defer t.Unlock()
	for a, l := range t.leases {
		switch done := l.extending; {
		case !t.Settled(a) || !which(l): // skip leases that are being assigned or released, or that the server knows
		case done != nil && !l.lostByServer: // a server that is not authoritative would never answer this renewal
			l.lostByServer, l.Next = true, t.manager.now()
			l.stop()
			requests.Go(func() {
				select {
				case <-done:
					t.relearn(ctx, func(o *Lease) bool { return o == l && o.lostByServer }, requests)
				case <-ctx.Done():
				}
			})
		case done != nil:
			requests.Go(func() {
				select {
				case <-done:
				case <-ctx.Done():
				}
			})
		default:
			l.lostByServer, l.Next = true, t.manager.now()
			requests.Go(t.extending(ctx, l))
		}
	}
}
