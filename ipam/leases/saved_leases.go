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
// RFC 8415, 18.2.3). [Table.ReleaseGenerated] saves a lease although it tells the server.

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
func (t *Table) Save(l *Lease) bool {
	if !l.usable(t.manager.now()) {
		return false
	}
	t.saved[l.Lease.Address.Addr()] = savedLease{Record: l.Record}
	return true
}

// SaveFromShutdown is like [Table.Save] for a lease whose container the engine stopped when it shut down.
func (t *Table) SaveFromShutdown(l *Lease) bool {
	if !l.granted() {
		return false
	}
	t.saved[l.Lease.Address.Addr()] = savedLease{Record: l.Record, heldAtShutdown: true}
	return true
}

// Saved returns the saved leases that are bound to a name, by client key. They have dates, as for a record.
func (t *Table) Saved() map[string]Record {
	all := map[string]Record{}
	for _, r := range t.saved {
		if !r.releaseDue {
			all[r.Key] = r.withDate(t.manager.now())
		}
	}
	return all
}

// Last returns the lease of an address, whether it is in use or saved.
func (t *Table) Last(a netip.Addr) (Record, bool) {
	if t == nil {
		return Record{}, false
	}
	if l := t.leases[a]; l != nil {
		return l.Record, true
	}
	r, ok := t.saved[a]
	return r.Record, ok
}

// Inherit saves a lease that its client had in another network, unless the address has a lease here.
func (t *Table) Inherit(r Record) {
	a := r.Lease.Address.Addr()
	_, saved := t.saved[a]
	if t.subnet.Contains(a) && !saved && t.leases[a] == nil {
		t.saved[a] = savedLease{Record: r.fromDate(t.manager.now())}
	}
}

// ForgetClient deletes the saved lease of a client, because a server has replied to that client.
func (t *Table) ForgetClient(ctx context.Context, key string) {
	t.forget(ctx, func(r savedLease) bool { return r.Key == key })
}

// ForgetAddress deletes the saved lease of an address that was assigned without it, in any pool on the same link.
func (t *Table) ForgetAddress(ctx context.Context, a netip.Addr) {
	for _, other := range t.manager.tables() {
		if other.Beside(t) {
			other.ForgetIdle(ctx, a)
		}
	}
}

// pruneSaved deletes the saved leases that have expired and, if there are too many, the one that expires next.
func (t *Table) pruneSaved(ctx context.Context) {
	limit := t.manager.now()
	t.Lock()
	if len(t.saved) > maxSaved {
		var first time.Time
		for _, r := range t.saved {
			if first.IsZero() || r.expires().Before(first) {
				first = r.expires()
			}
		}
		if first.After(limit) {
			limit = first
		}
	}
	t.Unlock()
	t.forget(ctx, func(r savedLease) bool {
		awaitsStart := r.heldAtShutdown && !t.serverHasAnsweredLocked()
		return !r.expires().After(limit) && !awaitsStart
	})
}

// forget deletes the matching saved leases, without telling the server.
func (t *Table) forget(ctx context.Context, match func(savedLease) bool) {
	if !t.hasSaved(match) {
		return
	}
	t.records.Lock()
	defer t.records.Unlock()
	t.deleteSavedLocked(ctx, match)
}

// hasSaved reports whether a saved lease matches. It takes the pool's lock.
func (t *Table) hasSaved(match func(savedLease) bool) bool {
	t.Lock()
	defer t.Unlock()
	for _, r := range t.saved {
		if match(r) {
			return true
		}
	}
	return false
}

// takeSaved removes the matching saved leases from memory, and returns them. It takes the pool's lock.
func (t *Table) takeSaved(match func(savedLease) bool) (taken []*Lease) {
	t.Lock()
	defer t.Unlock()
	for a, r := range t.saved {
		if match(r) {
			taken = append(taken, &Lease{Record: r.Record})
			delete(t.saved, a)
		}
	}
	return taken
}

// deleteSavedLocked deletes the matching saved leases and their records, and returns them. t.records is locked.
func (t *Table) deleteSavedLocked(ctx context.Context, match func(savedLease) bool) []*Lease {
	taken := t.takeSaved(match)
	for _, l := range taken {
		t.deleteRecord(ctx, l.Lease.Address.Addr())
	}
	return taken
}

func isReleaseDue(r savedLease) bool { return r.releaseDue }

// errServerAnswers aborts a request at the first offer, which is enough to show that a server is reachable.
var errServerAnswers = errors.New("a DHCP server answers")

// sendDueReleases releases the saved leases that are not bound to a container name, if a server replies to the
// client. Otherwise it returns the error of the request. Without the releases, the server would refuse those addresses
// to other clients of this host.
func (t *Table) sendDueReleases(ctx context.Context, s dhcp.Identity, want netip.Addr) error {
	if !t.hasSaved(isReleaseDue) {
		return nil
	}
	s.Insist = nil // any offer will do, and insisting would take a lease
	_, err := t.manager.AcquireAfter(ctx, t.link, s, want, t.subnet, func(dhcp.Lease) error { return errServerAnswers })
	if !errors.Is(err, errServerAnswers) && !errors.Is(err, dhcp.ErrRefused) {
		return err
	}
	// A client writes an offer to disk before requesting it, so this lock keeps the request from overtaking the release
	// of the same client's old lease.
	t.records.Lock()
	defer t.records.Unlock()
	t.endAll(ctx, t.deleteSavedLocked(ctx, isReleaseDue))
	return nil
}

// Assume adds a lease for a reserved address although no server has granted it. The lease has expired from the start,
// so the renewal loop requests the address until a server replies. silence is why no server was reached.
func (t *Table) Assume(key string, a netip.Addr, silence error) *Lease {
	const valid = leaseFraction * extendPause // the shortest time with which requests are extendPause apart
	now := t.manager.now()
	expired := dhcp.Lease{Address: netip.PrefixFrom(a, t.subnet.Bits()), Granted: now.Add(-valid), Valid: valid}
	l := &Lease{
		Version: store.RecordVersion, Key: key, Lease: expired,
		Next: now.Add(confirmPause), LastError: "reserved, but not leased yet: " + silence.Error(),
		acknowledged: true, unconfirmed: true, ended: true,
	}
	t.Add(l)
	return l
}
