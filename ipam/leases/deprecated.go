package leases

import (
	"context"
	"net/netip"

	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/ipam/internal/dhcprules"
)

// LookAround is the former name of [Host.CheckResume].
//
// Deprecated: Use CheckResume.
func (h *Host) LookAround() { h.CheckResume() }

// Station is the former name of [Host.Client].
//
// Deprecated: Use Client.
func (h *Host) Station(space, key string, mac [6]byte) dhcp.Identity {
	return h.Client(space, key, mac)
}

// Survey calls [Host.DiscoverSubnet] without the host's addresses on the link.
//
// Deprecated: Use DiscoverSubnet.
func (h *Host) Survey(ctx context.Context, link string, client dhcp.Identity, given netip.Prefix) (subnet, router netip.Prefix, err error) {
	return h.DiscoverSubnet(ctx, link, client, given, nil)
}

// Survey6 is the former name of [Host.DiscoverSubnet6].
//
// Deprecated: Use DiscoverSubnet6.
func (h *Host) Survey6(ctx context.Context, link string, client dhcp.Identity, host []netip.Prefix) (netip.Prefix, error) {
	return h.DiscoverSubnet6(ctx, link, client, host)
}

// Reuse calls [Book.UseIdle] with an unexpired lease that suits the client with a key, or returns nil. want is the
// address that it must have, or zero. available reports whether the client with a key may have an address.
//
// Deprecated: Use UseIdle.
func (b *Book) Reuse(key string, want netip.Addr, available func(key string, a netip.Addr) bool, silence error) *Lease {
	records := dhcprules.Records{FallbackRefuses: true}
	for _, idle := range b.IdleLeases("") {
		if available(idle.Key, idle.Address) {
			records.Idle = append(records.Idle, idle.IdleLease)
		}
	}
	idle, ok := dhcprules.ReusableLease(dhcprules.Request{Client: key, Numbered: NameOf(key) == "", IP: want}, records)
	if !ok {
		return nil
	}
	l := b.UseIdle(key, idle.Address, silence)
	l.Explicit = want.IsValid()
	return l
}

// SetClient gives the client of a lease new settings. The pool's lock is held.
//
// Deprecated: Set the field Station.
func (l *Lease) SetClient(client dhcp.Identity) { l.Station = client }
