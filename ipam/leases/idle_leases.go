package leases

import (
	"bytes"
	"context"
	"net/netip"
	"time"

	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/internal/generatedname"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/internal/dhcprules"
)

// Idle is a lease whose container is stopped or removed.
type Idle struct {
	Record
	dhcprules.IdleLease
	Since time.Time // when the container stopped; zero if that was before this process
}

// Idle describes a lease that has no container.
func (m *Manager) Idle(r Record) Idle {
	return Idle{
		Record:     r,
		Address:    r.Lease.Address.Addr(),
		Client:     r.Key,
		Numbered:   NameOf(r.Key) == "",
		Releasable: bytes.Equal(r.Identity.DUID, m.DUID()) || m.Replaced(r), // another host may be using a slot's client, or a copied one
		Released:   generatedname.Match(NameOf(r.Key)),
		Expired:    !m.now().Before(r.expires()),
	}
}

// IdleLeases returns the saved leases, as the client with a key sees them.
func (t *Table) IdleLeases(key string) (list []Idle) {
	for _, r := range t.saved {
		l := t.manager.Idle(r.Record)
		l.Since = r.since
		l.Explicit = r.explicit
		l.Released = l.Released || r.released || t.manager.Replaced(r.Record) // see retireReplacedLeases
		l.Releasable = l.Releasable && !r.releaseDue
		l.Reusable = t.manager.mayReuse(r.Record) && (r.Key == key || !t.InUse(r.Key))
		l.HeldAtShutdown = r.heldAtShutdown && !t.serverHasAnsweredLocked()
		list = append(list, l)
	}
	return list
}

// serverHasAnsweredLocked reports whether a server has granted or refused a lease of the pool to this process. From
// then on, silence may mean that it has assigned all its addresses, those of expired leases too. The pool's lock is
// held.
func (t *Table) serverHasAnsweredLocked() bool {
	return t.Counts.Granted+t.Counts.Extended+t.Counts.Refused > 0
}

// UseIdle turns the saved lease of an address into one that is in use, for a request of the client with a key. It
// returns nil if the lease is gone, or another request has its client. silence is why no server was reached.
func (t *Table) UseIdle(key string, a netip.Addr, silence error) *Lease {
	r, ok := t.saved[a]
	if !ok || r.Key != key && t.InUse(r.Key) {
		return nil
	}
	l := &Lease{
		Record: r.Record, Next: t.manager.now().Add(confirmPause), LastError: "not confirmed yet: " + silence.Error(),
		acknowledged: true, unconfirmed: true,
	}
	l.Lease.Renew = unconfirmedRenew
	t.Add(l)
	return l
}

// ReleaseIdle releases an idle lease at the server, unless a container has its address by now. The record stays,
// because the server may miss the release.
func (t *Table) ReleaseIdle(ctx context.Context, r Record) (failed bool) {
	// A client writes an offer to disk before requesting it, so this lock keeps that request from overtaking the release.
	t.records.Lock()
	defer t.records.Unlock()
	a := r.Lease.Address.Addr()
	t.Lock()
	inUse := t.leases[a] != nil
	if saved, ok := t.saved[a]; ok {
		saved.released = true
		t.saved[a] = saved
	}
	t.Unlock()
	if inUse {
		return false
	}
	return t.manager.ReleaseIdle(ctx, t.link, r)
}

// ReleaseIdle releases an idle lease at the server of a link.
func (m *Manager) ReleaseIdle(ctx context.Context, link string, r Record) (failed bool) {
	r.Identity.Idle = true
	return m.end(ctx, link, &Lease{Record: r})
}

// AwaitRelease waits until a server can give an address that was just released to another client. Some servers would
// offer that client another address, and then insist on it.
func (m *Manager) AwaitRelease(ctx context.Context, a netip.Addr) {
	if a.Is4() {
		_ = m.Servers.AwaitRelease(ctx) // if ctx has ended, the next request says so
	}
}

// RestoreIdle undoes [Table.ReleaseIdle], if the server agrees.
func (t *Table) RestoreIdle(ctx context.Context, a netip.Addr) error {
	t.Lock()
	r, ok := t.saved[a]
	t.Unlock()
	if !ok {
		return nil
	}
	if former, changed := t.manager.formerIdentity(r.Record, r.Identity); changed {
		r.Record = former
		r.Identity.Idle = false
	}
	got, err := t.manager.Acquire(ctx, t.link, r.Identity, a, t.subnet)
	if err != nil {
		return err
	}
	r.Lease = got
	r.released = false
	t.logNew(r.Record)
	return t.putSaved(ctx, r)
}

// AcquireIdle leases an address for a client that has no container, so that the server offers it to no other.
func (t *Table) AcquireIdle(ctx context.Context, key string, client dhcp.Identity, a netip.Addr) error {
	client.Gone = true
	got, err := t.manager.AcquireAfter(ctx, t.link, client, a, t.subnet, func(offer dhcp.Lease) error {
		record := Record{Version: store.RecordVersion, Key: key, Identity: client, Lease: offer}
		return t.putSaved(ctx, savedLease{Record: record, explicit: true})
	})
	if err == nil {
		t.logNew(Record{Key: key, Identity: client, Lease: got})
	}
	return err
}

// putSaved saves a lease and writes its record, unless a container has the address.
func (t *Table) putSaved(ctx context.Context, r savedLease) error {
	t.records.Lock()
	defer t.records.Unlock()
	a := r.Lease.Address.Addr()
	t.Lock()
	inUse := t.leases[a] != nil
	if !inUse {
		t.saved[a] = r
	}
	t.Unlock()
	if inUse {
		return nil
	}
	return t.writeLocked(ctx, &Lease{Record: r.Record})
}

// ForgetIdle deletes the saved lease of an address, without telling the server.
func (t *Table) ForgetIdle(ctx context.Context, a netip.Addr) {
	t.forget(ctx, func(r savedLease) bool { return r.Lease.Address.Addr() == a })
}
