package leases

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/internal/store"
)

// Pending reports whether the lease only holds a requested address until the endpoint's MAC address is known. No server
// has granted it, so no container may use it yet. The mark, which is stored, is that it has neither server nor duration.
func (l *Lease) Pending() bool {
	return l.Lease.Address.Addr().Is4() && !l.Lease.Server.IsValid() && l.Lease.Valid == 0
}

// AddPending adds a pending lease. cause is why the client did not get the address.
func (t *Table) AddPending(key string, a netip.Addr, cause error) *Lease {
	now := t.manager.now()
	empty := dhcp.Lease{Address: netip.PrefixFrom(a, t.subnet.Bits()), Granted: now}
	l := &Lease{
		Version: store.RecordVersion, Key: key, Lease: empty,
		Next: now.Add(extendPause), Explicit: true, cause: cause, acknowledged: true,
	}
	if r, ok := t.saved[a]; ok {
		l.displaced = &r
	}
	t.Add(l)
	return l
}

// Cause returns why a lease is pending.
func (l *Lease) Cause() error {
	if l.cause == nil { // the lease is from before this process
		return fmt.Errorf("address %s: no DHCP server has granted it; start the container again", l.Lease.Address.Addr())
	}
	return l.cause
}

// AcquirePending requests the address of a pending lease for a client.
func (t *Table) AcquirePending(ctx context.Context, s dhcp.Identity, a netip.Addr) (dhcp.Lease, error) {
	if idle, ok := t.displacedBy(a); ok {
		t.releaseFormerIdentity(ctx, idle, s)
	}
	var offered *Lease
	got, err := t.Acquire(ctx, s, a, func(offer dhcp.Lease) error {
		offered = &Lease{Identity: s, Lease: offer}
		return nil
	})
	if err != nil && offered != nil && !errors.Is(err, dhcp.ErrRefused) {
		t.end(ctx, offered) // the server may have granted it
	}
	return got, err
}

// displacedBy returns the idle lease that the pending lease of an address has displaced, if this host may release it.
// It takes the pool's lock.
func (t *Table) displacedBy(a netip.Addr) (Record, bool) {
	t.Lock()
	defer t.Unlock()
	l := t.leases[a]
	if l == nil || l.displaced == nil {
		return Record{}, false
	}
	return l.displaced.Record, t.manager.Idle(l.displaced.Record).Releasable
}

// ForgetPendingClient forgets the saved lease that a pending lease of the same client has displaced.
func (t *Table) ForgetPendingClient(_ context.Context, l *Lease) {
	t.Lock()
	defer t.Unlock()
	if l.displaced != nil && l.displaced.Key == l.Key {
		l.displaced = nil
	}
}

// dropPending deletes a pending lease, and puts back the saved lease that it has displaced.
func (t *Table) dropPending(ctx context.Context, l *Lease) {
	a := l.Lease.Address.Addr()
	if l.displaced == nil {
		t.deleteRecord(ctx, a)
	} else {
		t.record(ctx, &Lease{Record: l.displaced.Record})
	}
	t.Lock()
	defer t.Unlock()
	delete(t.leases, a)
	if l.displaced != nil {
		t.saved[a] = *l.displaced
	}
	t.MarkInactive(l.Key)
}
