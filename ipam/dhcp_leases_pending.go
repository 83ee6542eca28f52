package ipam

import (
	"context"
	"errors"
	"net/netip"
	"reflect"

	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/ipam/leases"
)

// A router may reserve the address of --ip for the MAC address of --mac-address, which the engine sends only with
// CreateEndpoint. So if the server does not grant a requested address, its lease is pending until then.
//
// Upstream: Docker 29.6.0: daemon/libnetwork/network.go, createEndpoint.

// assignPending assigns the requested address with a pending lease. If the address is not free, it returns cause.
func (i *IPAM) assignPending(ctx context.Context, q *leaseRequest, cause error) (netip.Addr, error) {
	a := q.want
	if !i.holdWithoutOffer(q, a, func() *leases.Lease { return q.pool.leases.AddPending(q.record.Key, a, cause) }) {
		return netip.Addr{}, cause
	}
	if err := i.recordWithoutServer(ctx, q); err != nil {
		return netip.Addr{}, err
	}
	return a, nil
}

// LeasePending reports whether an endpoint may have an address only after [IPAM.SetDHCPClient] has succeeded. lan is
// the link of the network's LAN.
func (i *IPAM) LeasePending(lan string, prefix netip.Prefix, a netip.Addr) bool {
	p, _ := i.leased(lan, prefix, a)
	if p == nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	l := p.leases.At(a)
	return l != nil && (l.Pending() || l.OwnMAC != [6]byte{})
}

// completePendingLocked leases the address of a pending lease for the endpoint's client. The address is locked.
func (i *IPAM) completePendingLocked(ctx context.Context, p *pool, l *leases.Lease, client dhcp.Identity) error {
	a := l.Lease.Address.Addr()
	got, err := p.requestPending(ctx, l, client)
	if errors.Is(err, dhcp.ErrRefused) {
		p.leases.ForgetPendingClient(ctx, l)
	}
	if err != nil {
		i.history.Void(p.historyKey(a))
		return err
	}
	p.mu.Lock()
	l.Identity = client
	l.Took(got)
	p.mu.Unlock()
	p.leases.Granted(got)
	i.dhcp.RecordGrant(ctx, a, client)
	if err := p.leases.Put(ctx, l); err != nil {
		return err
	}
	for _, former := range i.idleLeases(l.Key) {
		if former.pool == p && former.Key == l.Key && former.Releasable {
			i.endIdle(ctx, former) // the server may hold it for the client's former MAC address
		}
	}
	p.leases.ForgetClient(ctx, l.Key)
	i.noteLeased(ctx, p, addressRequest{name: leases.NameOf(l.Key)}, l.Key, a, true)
	return nil
}

// requestPending sends the request for a pending lease, unless the same client has already failed.
func (p *pool) requestPending(ctx context.Context, l *leases.Lease, client dhcp.Identity) (dhcp.Lease, error) {
	if reflect.DeepEqual(client, l.Identity) {
		return dhcp.Lease{}, l.Cause()
	}
	got, err := p.leases.AcquirePending(ctx, insisting(client), l.Lease.Address.Addr())
	if errors.Is(err, dhcp.ErrRefused) {
		return got, adviseOnRefusedMAC(err, l.Lease.Address.Addr(), client.MAC)
	}
	return got, adviseOnSilence(err, l.Lease.Address.Addr())
}
