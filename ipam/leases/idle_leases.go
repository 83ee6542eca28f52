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
func (h *Manager) Idle(r Record) Idle {
	return Idle{Record: r, IdleLease: dhcprules.IdleLease{
		Address:    r.Lease.Address.Addr(),
		Client:     r.Key,
		Numbered:   NameOf(r.Key) == "",
		Releasable: bytes.Equal(r.Identity.DUID, h.DUID()) || h.Replaced(r), // another host may be using a slot's client, or a copied one
		Released:   generatedname.Match(NameOf(r.Key)),
		Expired:    !h.now().Before(r.expires()),
	}}
}

// IdleLeases returns the saved leases, as the client with a key sees them.
func (b *Table) IdleLeases(key string) (list []Idle) {
	for _, r := range b.saved {
		l := b.manager.Idle(r.Record)
		l.Since = r.since
		l.Explicit = r.explicit
		l.Released = l.Released || r.released || b.manager.Replaced(r.Record) // see retireReplacedLeases
		l.Releasable = l.Releasable && !r.releaseDue
		l.Reusable = b.manager.mayReuse(r.Record) && (r.Key == key || !b.InUse(r.Key))
		l.HeldAtShutdown = r.heldAtShutdown && !b.serverHasAnsweredLocked()
		list = append(list, l)
	}
	return list
}

// serverHasAnsweredLocked reports whether a server has granted or refused a lease of the pool to this process. From
// then on, silence may mean that it has assigned all its addresses, those of expired leases too. The pool's lock is
// held.
func (b *Table) serverHasAnsweredLocked() bool {
	return b.Counts.Granted+b.Counts.Extended+b.Counts.Refused > 0
}

// UseIdle turns the saved lease of an address into one that is in use, for a request of the client with a key. It
// returns nil if the lease is gone, or another request has its client. silence is why no server was reached.
func (b *Table) UseIdle(key string, a netip.Addr, silence error) *Lease {
	r, ok := b.saved[a]
	if !ok || r.Key != key && b.InUse(r.Key) {
		return nil
	}
	l := &Lease{
		Record: r.Record, Next: b.manager.now().Add(confirmPause), LastError: "not confirmed yet: " + silence.Error(),
		acknowledged: true, unconfirmed: true,
	}
	l.Lease.Renew = unconfirmedRenew
	b.Add(l)
	return l
}

// ReleaseIdle releases an idle lease at the server, unless a container has its address by now. The record stays,
// because the server may miss the release.
func (b *Table) ReleaseIdle(ctx context.Context, r Record) {
	// A client writes an offer to disk before requesting it, so this lock keeps that request from overtaking the release.
	b.records.Lock()
	defer b.records.Unlock()
	a := r.Lease.Address.Addr()
	b.Lock()
	inUse := b.leases[a] != nil
	if saved, ok := b.saved[a]; ok {
		saved.released = true
		b.saved[a] = saved
	}
	b.Unlock()
	if !inUse {
		b.manager.ReleaseIdle(ctx, b.link, r)
	}
}

// ReleaseIdle releases an idle lease at the server of a link.
func (h *Manager) ReleaseIdle(ctx context.Context, link string, r Record) {
	r.Identity.Idle = true
	h.end(ctx, link, &Lease{Record: r})
}

// AwaitRelease waits until a server can give an address that was just released to another client. Some servers would
// offer that client another address, and then insist on it.
func (h *Manager) AwaitRelease(ctx context.Context, a netip.Addr) {
	if servers, waits := h.Servers.(interface{ AwaitRelease(context.Context) error }); waits && a.Is4() {
		_ = servers.AwaitRelease(ctx) // if ctx has ended, the next request says so
	}
}

// RestoreIdle undoes [Book.ReleaseIdle], if the server agrees.
func (b *Table) RestoreIdle(ctx context.Context, a netip.Addr) error {
	b.Lock()
	r, ok := b.saved[a]
	b.Unlock()
	if !ok {
		return nil
	}
	if former, changed := b.manager.formerIdentity(r.Record, r.Identity); changed {
		r.Record = former
		r.Identity.Idle = false
	}
	got, err := b.manager.Acquire(ctx, b.link, r.Identity, a, b.subnet)
	if err != nil {
		return err
	}
	r.Lease = got
	r.released = false
	b.logNew(r.Record)
	return b.putSaved(ctx, r)
}

// AcquireIdle leases an address for a client that has no container, so that the server offers it to no other.
func (b *Table) AcquireIdle(ctx context.Context, key string, client dhcp.Identity, a netip.Addr) error {
	client.Gone = true
	got, err := b.manager.AcquireAfter(ctx, b.link, client, a, b.subnet, func(offer dhcp.Lease) error {
		record := Record{Version: store.RecordVersion, Key: key, Identity: client, Lease: offer}
		return b.putSaved(ctx, savedLease{Record: record, explicit: true})
	})
	if err == nil {
		b.logNew(Record{Key: key, Identity: client, Lease: got})
	}
	return err
}

// putSaved saves a lease and writes its record, unless a container has the address.
func (b *Table) putSaved(ctx context.Context, r savedLease) error {
	b.records.Lock()
	defer b.records.Unlock()
	a := r.Lease.Address.Addr()
	b.Lock()
	inUse := b.leases[a] != nil
	if !inUse {
		b.saved[a] = r
	}
	b.Unlock()
	if inUse {
		return nil
	}
	return b.writeLocked(ctx, &Lease{Record: r.Record})
}

// ForgetIdle deletes the saved lease of an address, without telling the server.
func (b *Table) ForgetIdle(ctx context.Context, a netip.Addr) {
	b.forget(ctx, func(r savedLease) bool { return r.Lease.Address.Addr() == a })
}
