package ipam

import (
	"net/netip"
	"time"

	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/options"
)

// clientIdentity returns the client for a lease of a pool, with the options for the server.
func (i *IPAM) clientIdentity(p *pool, key string, mac options.MAC) dhcp.Identity {
	s := i.dhcp.Client(p.Space, key, mac)
	name := leases.NameOf(key)
	p.mu.Lock()
	t := p.Options.DHCPOptionsFor(name)
	p.mu.Unlock()
	t.Apply(&s, name)
	return s
}

// clientKey chooses the key of the DHCP client for a request; p.mu is held. hint is the client's reserved or last
// address.
func (p *pool) clientKey(r *addressRequest, now time.Time) (key string, hint netip.Addr, mac options.MAC) {
	if owner := p.ReservedFor(r.want); r.name == "" && owner != "" && !p.leases.InUse(leases.NameKey(owner)) {
		res, _ := p.Reservation(owner) // requested by number: before Docker 29, it is the owner
		return leases.NameKey(owner), res.Addr, res.MAC
	}
	if key = leases.NameKey(r.name); p.leases.InUse(key) {
		r.name = "" // another container of that name runs
	}
	if res, ok := p.Reservation(r.name); ok {
		return key, res.Addr, res.MAC
	}
	if r.name != "" {
		return key, p.Named(r.name).Address, mac
	}
	if key, ok := p.RecentKey(now, p.leases.InUse); ok {
		return key, hint, mac
	}
	return p.leases.Number(), hint, mac
}

// numberedKey returns the key of the client that has leased an address, if it has no name.
func (p *pool) numberedKey(a netip.Addr) (key string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if l := p.leases.At(a); l != nil && leases.NameOf(l.Key) == "" {
		key = l.Key
	}
	return key
}
