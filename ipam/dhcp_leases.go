package ipam

import (
	"context"
	"net/netip"
	"time"

	"github.com/weftnet/weft/internal/allocation"
	"github.com/weftnet/weft/internal/generatedname"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/internal/dhcprules"
	"github.com/weftnet/weft/ipam/internal/poolconfig"
	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/space"
)

// leaseTables returns the lease tables of all DHCP pools.
func (i *IPAM) leaseTables() (out []*leases.Table) {
	for _, p := range i.poolsWhere(func(k space.Pool) bool { return k.DHCP() != "" }) {
		out = append(out, p.leases)
	}
	return out
}

// extend releases the leases of deleted pools, and then renews the remaining leases until ctx ends.
func (i *IPAM) extend(ctx context.Context) error {
	if release, err := i.lockChanges(ctx, atServer); err == nil {
		for k := range i.stray {
			i.releaseLeasesWithoutPoolLocked(ctx, k)
		}
		release()
	}
	return i.dhcp.Run(ctx)
}

// responseMargin is the part of a plugin call's timeout that is reserved for the response to the engine.
const responseMargin = time.Second

// withResponseMargin returns a context that ends shortly before the plugin call does, so that the response to the
// engine can still report what the server did.
func withResponseMargin(ctx context.Context) (context.Context, context.CancelFunc) {
	if end, ok := ctx.Deadline(); ok {
		return context.WithDeadline(ctx, end.Add(-responseMargin))
	}
	return context.WithCancel(ctx)
}

// retryTime is what a request needs for an optional exchange and the offer after it, for which a server may ping 3 s.
const retryTime = 5 * time.Second

// shortOfTime reports whether a request has less than retryTime left.
func shortOfTime(ctx context.Context) bool {
	end, limited := ctx.Deadline()
	return limited && time.Until(end) < retryTime
}

// dhcpServer is the authority for pools whose addresses a DHCP server leases. The leases are
// recorded on this host's disk.
type dhcpServer struct{ local }

func (s dhcpServer) savePoolLocked(ctx context.Context, t *poolconfig.Config, extra store.Batch) error {
	if err := s.dhcp.Identify(ctx); err != nil {
		return err
	}
	s.releaseLeasesWithoutPoolLocked(ctx, t.Pool)
	return s.local.savePoolLocked(ctx, t, extra)
}

// allocate leases an address, unless the request is for a gateway. If the user chose no gateway, and no server
// responded when the network was created, it queries the server again for the router.
func (s dhcpServer) allocate(ctx context.Context, p *pool, r addressRequest) (netip.Addr, bool, error) {
	if r.kind == allocator.Gateway {
		if !r.want.IsValid() {
			var err error
			if r.want, err = s.router(ctx, p); err != nil {
				return r.want, false, err
			}
		}
		return s.pick(ctx, p, r)
	}
	s.dhcp.CountSuspend()
	s.noteRenamedLinks(ctx, p)
	if err := s.adoptPins(ctx, p, r.want); err != nil {
		return netip.Addr{}, false, err
	}
	a, err := s.lease(ctx, p, r)
	reserved := r.name != "" && p.reserves(a) == r.name
	return a, reserved, err
}

// release deletes the record first and then notifies the DHCP server: if the pool's record stayed on disk, nobody would
// release it again.
func (s dhcpServer) release(ctx context.Context, p *pool, a netip.Addr, extra store.Batch) error {
	if !a.IsValid() {
		s.dhcp.CountSuspend()
		s.clients.Detach(ctx, p.Pool, p.savedLeases())
	}
	if err := s.local.release(ctx, p, a, extra); err != nil {
		return err
	}
	if !a.IsValid() {
		return p.leases.Drop(ctx)
	}
	s.endLease(ctx, p, a)
	return nil
}

// reserves returns the name that an address is reserved for.
func (p *pool) reserves(a netip.Addr) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.ReservedFor(a)
}

// endLease ends the lease of an address that was just freed and is still busy. It releases the lease, unless the
// address is bound to a name that is likely to return.
func (i *IPAM) endLease(ctx context.Context, p *pool, a netip.Addr) {
	l, name, stop, hadContainer := i.leaseAtStop(p, a)
	if l == nil {
		return
	}
	if hadContainer {
		i.clients.EndFirstRun(name)
	}
	release := p.leases.Release
	if dhcprules.AtStop(stop) == dhcprules.ReleaseLease {
		release = p.leases.ReleaseGenerated
	}
	release(ctx, l, func() bool { return p.keepsLocked(l) })
}

// leaseAtStop returns the lease of an address or nil, the name of its client, and the input of [dhcprules.AtStop].
func (i *IPAM) leaseAtStop(p *pool, a netip.Addr) (l *leases.Lease, name string, stop dhcprules.Stop, hadContainer bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	l = p.leases.At(a)
	if l == nil {
		return nil, "", dhcprules.Stop{}, false
	}
	name = leases.NameOf(l.Key)
	stop = dhcprules.Stop{
		Reserved:      p.ReservedFor(a) != "",
		GeneratedName: generatedname.Match(name),
		FirstRun:      l.FirstRun && !p.pinned(a),
		Ran:           i.now().Sub(l.Started),
	}
	return l, name, stop, !l.Asking && !l.Conflict
}

// keepsLocked reports whether a lease's address is reserved for, or bound on disk to, the container name that the lease
// belongs to, or is pinned; p.mu is held.
func (p *pool) keepsLocked(l *leases.Lease) bool {
	a := l.Lease.Address.Addr()
	if p.keepsPinned(l) {
		return true
	}
	if name := p.ReservedFor(a); name != "" {
		return l.Key == leases.NameKey(name)
	}
	b := p.At(a)
	return b.Rev != 0 && l.Key == leases.NameKey(b.Name)
}

// LeaseState describes the lease of an address of a network on a LAN. Without one, only GatewayFromServer can be set.
func (i *IPAM) LeaseState(lan string, prefix netip.Prefix, a netip.Addr) (s allocation.LeaseState) {
	p, _ := i.leased(lan, prefix, a)
	if p == nil {
		p = i.assigningPool(lan, prefix, a)
	}
	if p == nil || p.DHCP() == "" {
		return s
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	s.GatewayFromServer = len(p.Gateways()) == 0 // the engine requests only a gateway that did not come with the pool
	l := p.leases.At(a)
	if l == nil {
		return s
	}
	s.Leased = true
	s.InDoubt = l.Unconfirmed() || l.LastError != ""
	s.MAC = l.Identity.MAC
	s.Refused = l.Refused()
	if !s.InDoubt {
		s.Router = l.Lease.Router
	}
	return s
}
