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
func (b *Table) AddPending(key string, a netip.Addr, cause error) *Lease {
	now := b.manager.now()
	empty := dhcp.Lease{Address: netip.PrefixFrom(a, b.subnet.Bits()), Granted: now}
	l := &Lease{
		Record: Record{Version: store.RecordVersion, Key: key, Lease: empty},
		Next:   now.Add(extendPause), Explicit: true, cause: cause, acknowledged: true,
	}
	if r, ok := b.saved[a]; ok {
		l.displaced = &r
	}
	b.Add(l)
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
func (b *Table) AcquirePending(ctx context.Context, s dhcp.Identity, a netip.Addr) (dhcp.Lease, error) {
	if idle, ok := b.displacedBy(a); ok {
		b.releaseFormerIdentity(ctx, idle, s)
	}
	var offered *Lease
	got, err := b.Acquire(ctx, s, a, func(offer dhcp.Lease) error {
		offered = &Lease{Record: Record{Identity: s, Lease: offer}}
		return nil
	})
	if err != nil && offered != nil && !errors.Is(err, dhcp.ErrRefused) {
		b.end(ctx, offered) // the server may have granted it
	}
	return got, err
}

// displacedBy returns the idle lease that the pending lease of an address has displaced, if this host may release it.
// It takes the pool's lock.
func (b *Table) displacedBy(a netip.Addr) (Record, bool) {
	b.Lock()
	defer b.Unlock()
	l := b.leases[a]
	if l == nil || l.displaced == nil {
		return Record{}, false
	}
	return l.displaced.Record, b.manager.Idle(l.displaced.Record).Releasable
}

// ForgetPendingClient forgets the saved lease that a pending lease of the same client has displaced.
func (b *Table) ForgetPendingClient(_ context.Context, l *Lease) {
	b.Lock()
	defer b.Unlock()
	if l.displaced != nil && l.displaced.Key == l.Key {
		l.displaced = nil
	}
}

// dropPending deletes a pending lease, and puts back the saved lease that it has displaced.
func (b *Table) dropPending(ctx context.Context, l *Lease) {
	a := l.Lease.Address.Addr()
	if l.displaced == nil {
		b.deleteRecord(ctx, a)
	} else {
		b.record(ctx, &Lease{Record: l.displaced.Record})
	}
	b.Lock()
	defer b.Unlock()
	delete(b.leases, a)
	if l.displaced != nil {
		b.saved[a] = *l.displaced
	}
	b.MarkInactive(l.Key)
}
