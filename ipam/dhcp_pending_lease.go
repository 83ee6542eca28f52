package ipam

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"reflect"

	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/ipam/book"
	"github.com/weftnet/weft/ipam/leases"
)

// A router may reserve the address of --ip for the MAC address of --mac-address, which the engine sends only with
// CreateEndpoint. So if the server does not grant a requested address, its lease is pending until then.

// mayPend reports whether a request that failed with err may wait for its endpoint. Only weft's driver completes a
// pending lease, so every pool with the subnet must have a network of that driver.
func (i *IPAM) mayPend(p *pool, r addressRequest, err error) bool {
	if r.kind != book.Explicit || !r.want.Is4() {
		return false
	}
	if !errors.Is(err, dhcp.ErrRefused) && !errors.Is(err, dhcp.ErrSilent) { // some servers ignore unknown MAC addresses
		return false
	}
	p.mu.Lock()
	fallback := p.Options.FallbackRange(p.Prefix)
	p.mu.Unlock()
	if fallback.Contains(r.want) { // weft assigns these addresses, so its refusal is final
		return false
	}
	return i.onlyOwnDriver(p)
}

// assignPending assigns the requested address with a pending lease. If the address is not free, it returns cause.
func (i *IPAM) assignPending(ctx context.Context, p *pool, r addressRequest, cause error) (netip.Addr, error) {
	a := r.want
	elsewhere := i.leasedByOtherPools(p)
	p.mu.Lock()
	if p.closed || p.Taken(a) || elsewhere[a] {
		p.mu.Unlock()
		return netip.Addr{}, cause
	}
	key, _, _ := p.clientKey(&r, i.now())
	q := p.holdLease(r, p.leases.AddPending(key, a, cause), i.now())
	p.mu.Unlock()
	if err := i.recordWithoutServer(ctx, q, r); err != nil {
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
	return l != nil && l.Pending()
}

// completePending leases the address of a pending lease for the endpoint's client. The address is locked.
func (i *IPAM) completePending(ctx context.Context, p *pool, l *leases.Lease, client dhcp.Identity) error {
	a := l.Lease.Address.Addr()
	got, err := p.requestPending(ctx, l, client)
	if serverAnswered(err) {
		p.leases.ForgetPendingClient(ctx, l)
	}
	if err != nil {
		i.history.Void(p.historyKey(a))
		return err
	}
	p.mu.Lock()
	l.Station = client
	l.Took(got)
	p.mu.Unlock()
	p.leases.Granted(got)
	if err := p.leases.Put(ctx, l); err != nil {
		return err
	}
	name := leases.NameOf(l.Key)
	p.leases.ForgetAddress(ctx, a)
	i.bind(ctx, p, a, addressRequest{name: name})
	i.clients.Leased(ctx, p.Pool, name, a)
	return nil
}

// requestPending sends the request for a pending lease, unless the same client has already failed.
func (p *pool) requestPending(ctx context.Context, l *leases.Lease, client dhcp.Identity) (dhcp.Lease, error) {
	if reflect.DeepEqual(client, l.Station) {
		return dhcp.Lease{}, l.Cause()
	}
	got, err := p.leases.AcquirePending(ctx, client, l.Lease.Address.Addr())
	if errors.Is(err, dhcp.ErrRefused) {
		return got, fmt.Errorf("MAC address %s: %w; reserve the address for it on the server, or change --ip", net.HardwareAddr(client.MAC[:]), err)
	}
	return got, adviseOnSilence(err, l.Lease.Address.Addr())
}
