package leases

import (
	"context"
	"errors"
	"net/netip"
	"time"

	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/internal/store"
)

// A lease is saved if its container is gone and the server has not been told. Its record stays on disk, and it is
// not extended. While no server replies, as after a power cut, a container may start with it (RFC 2131, 3.2 and 3.7;
// RFC 8415, 18.2.3). [Book.ReleaseGenerated] saves a lease although it tells the server.

const (
	// maxSaved limits the saved leases of a pool.
	maxSaved = 1024
	// confirmPause is the longest time between requests to confirm a lease that was reused without the server.
	confirmPause = 10 * time.Second
	// unconfirmedRenew is the renewal time (T1) of such a lease, which marks it on disk. No server grants so short a time.
	unconfirmedRenew = time.Nanosecond
)

// savedLease is a lease without a container.
type savedLease struct {
	Record
	// releaseDue means that the lease is not bound to a container name. The lease is released once a server replies.
	releaseDue bool
	explicit   bool // see [Lease.Explicit]
	released   bool // this process has sent a release
	// heldAtShutdown means that the container ran when the host went down. Such a lease is saved even if it has expired.
	heldAtShutdown bool
	since          time.Time // see [Idle.Since]
}

// granted reports whether the server has granted a lease, and not taken it back. It may have expired.
func (l *Lease) granted() bool {
	return l.acknowledged && !l.Void && !l.Conflict && !l.lostByServer && !l.withdrawn()
}

// usable reports whether a lease is granted, and has not expired.
func (l *Lease) usable(now time.Time) bool { return l.granted() && now.Before(l.Expires()) }

// withdraw notes that the server has refused a lease, or that it was released. The mark is a renewal time (T1) of zero,
// which no granted lease has. It is stored with the lease, and every release of weft treats such a lease as due at
// once.
func (l *Lease) withdraw() { l.Lease.Renew = 0 }

func (l *Lease) withdrawn() bool { return l.Lease.Renew == 0 }

// Unconfirmed reports whether no server has confirmed a lease since the host booted, or since it was reused.
func (l *Lease) Unconfirmed() bool { return l.unconfirmed }

// Save makes a stored lease, whose address is bound to a container name, a saved lease. It returns false if the lease
// cannot be reused.
func (b *Table) Save(l *Lease) bool {
	if !l.usable(b.manager.now()) {
		return false
	}
	b.saved[l.Lease.Address.Addr()] = savedLease{Record: l.Record}
	return true
}

// SaveFromShutdown is like [Book.Retain] for a lease whose container the engine stopped when it shut down.
func (b *Table) SaveFromShutdown(l *Lease) bool {
	if !l.granted() {
		return false
	}
	b.saved[l.Lease.Address.Addr()] = savedLease{Record: l.Record, heldAtShutdown: true}
	return true
}

// Saved returns the saved leases that are bound to a name, by client key. They have dates, as for a record.
func (b *Table) Saved() map[string]Record {
	all := map[string]Record{}
	for _, r := range b.saved {
		if !r.releaseDue {
			all[r.Key] = r.withDate(b.manager.now())
		}
	}
	return all
}

// Last returns the lease of an address, whether it is in use or saved.
func (b *Table) Last(a netip.Addr) (Record, bool) {
	if b == nil {
		return Record{}, false
	}
	if l := b.leases[a]; l != nil {
		return l.Record, true
	}
	r, ok := b.saved[a]
	return r.Record, ok
}

// Inherit saves a lease that its client had in another network, unless the address has a lease here.
func (b *Table) Inherit(r Record) {
	a := r.Lease.Address.Addr()
	_, saved := b.saved[a]
	if b.subnet.Contains(a) && !saved && b.leases[a] == nil {
		b.saved[a] = savedLease{Record: r.fromDate(b.manager.now())}
	}
}

// ForgetClient deletes the saved lease of a client, because a server has replied to that client.
func (b *Table) ForgetClient(ctx context.Context, key string) {
	b.forget(ctx, func(r savedLease) bool { return r.Key == key })
}

// ForgetAddress deletes the saved lease of an address that was assigned without it, in any pool on the same link.
func (b *Table) ForgetAddress(ctx context.Context, a netip.Addr) {
	for _, other := range b.manager.books() {
		if other.Beside(b) {
			other.ForgetIdle(ctx, a)
		}
	}
}

// pruneSaved deletes the saved leases that have expired and, if there are too many, the one that expires next.
func (b *Table) pruneSaved(ctx context.Context) {
	limit := b.manager.now()
	b.Lock()
	if len(b.saved) > maxSaved {
		var first time.Time
		for _, r := range b.saved {
			if first.IsZero() || r.expires().Before(first) {
				first = r.expires()
			}
		}
		if first.After(limit) {
			limit = first
		}
	}
	b.Unlock()
	b.forget(ctx, func(r savedLease) bool {
		awaitsStart := r.heldAtShutdown && !b.serverHasAnsweredLocked()
		return !r.expires().After(limit) && !awaitsStart
	})
}

// forget deletes the matching saved leases, without telling the server.
func (b *Table) forget(ctx context.Context, match func(savedLease) bool) {
	if !b.hasSaved(match) {
		return
	}
	b.records.Lock()
	defer b.records.Unlock()
	b.deleteSavedLocked(ctx, match)
}

// hasSaved reports whether a saved lease matches. It takes the pool's lock.
func (b *Table) hasSaved(match func(savedLease) bool) bool {
	b.Lock()
	defer b.Unlock()
	for _, r := range b.saved {
		if match(r) {
			return true
		}
	}
	return false
}

// takeSaved removes the matching saved leases from memory, and returns them. It takes the pool's lock.
func (b *Table) takeSaved(match func(savedLease) bool) (taken []*Lease) {
	b.Lock()
	defer b.Unlock()
	for a, r := range b.saved {
		if match(r) {
			taken = append(taken, &Lease{Record: r.Record})
			delete(b.saved, a)
		}
	}
	return taken
}

// deleteSavedLocked deletes the matching saved leases and their records, and returns them. b.records is locked.
func (b *Table) deleteSavedLocked(ctx context.Context, match func(savedLease) bool) []*Lease {
	taken := b.takeSaved(match)
	for _, l := range taken {
		b.deleteRecord(ctx, l.Lease.Address.Addr())
	}
	return taken
}

func isReleaseDue(r savedLease) bool { return r.releaseDue }

// errServerAnswers aborts a request at the first offer, which is enough to show that a server is reachable.
var errServerAnswers = errors.New("a DHCP server answers")

// sendDueReleases releases the saved leases that are not bound to a container name, if a server replies to the
// client. Otherwise it returns the error of the request. Without the releases, the server would refuse those addresses
// to other clients of this host.
func (b *Table) sendDueReleases(ctx context.Context, s dhcp.Identity, want netip.Addr) error {
	if !b.hasSaved(isReleaseDue) {
		return nil
	}
	s.Insist = nil // any offer will do, and insisting would take a lease
	_, err := b.manager.AcquireAfter(ctx, b.link, s, want, b.subnet, func(dhcp.Lease) error { return errServerAnswers })
	if !errors.Is(err, errServerAnswers) && !errors.Is(err, dhcp.ErrRefused) {
		return err
	}
	// A client writes an offer to disk before requesting it, so this lock keeps the request from overtaking the release
	// of the same client's old lease.
	b.records.Lock()
	defer b.records.Unlock()
	b.endAll(ctx, b.deleteSavedLocked(ctx, isReleaseDue))
	return nil
}

// Assume adds a lease for a reserved address although no server has granted it. The lease has expired from the start,
// so the renewal loop requests the address until a server replies. silence is why no server was reached.
func (b *Table) Assume(key string, a netip.Addr, silence error) *Lease {
	const valid = leaseFraction * extendPause // the shortest time with which requests are extendPause apart
	now := b.manager.now()
	expired := dhcp.Lease{Address: netip.PrefixFrom(a, b.subnet.Bits()), Granted: now.Add(-valid), Valid: valid}
	l := &Lease{
		Record: Record{Version: store.RecordVersion, Key: key, Lease: expired},
		Next:   now.Add(confirmPause), LastError: "reserved, but not leased yet: " + silence.Error(),
		acknowledged: true, unconfirmed: true, ended: true,
	}
	b.Add(l)
	return l
}
