package ipam

import (
	"context"
	"net/netip"

	"github.com/weftnet/weft/internal/tenant"
	"github.com/weftnet/weft/ipam/leases"
)

// SetContainerName adds a container's host name to the lease of its address, if the name became known only after the
// address was leased. It does not wait for the server: it makes the lease due, and the renewal carries the name.
// Nothing else about the client changes. lan is the link of the network's LAN. An address server learns the name in the
// same way.
func (i *IPAM) SetContainerName(ctx context.Context, lan string, prefix netip.Prefix, a netip.Addr, name string) error {
	if s := i.StockOf(prefix, a); s != nil && tenant.OfScope(lan) == "" {
		return s.Name(ctx, a, name)
	}
	p, _ := i.leased(lan, prefix, a)
	if p == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, updateLeaseTime)
	defer cancel()
	var l *leases.Lease
	var hostname string
	b, err := p.lockAddress(ctx, a, func() bool {
		l = p.leases.At(a)
		hostname = p.lateHostname(l, name)
		return hostname != ""
	})
	if b == nil {
		return err
	}
	defer i.endLeaseUpdate(p, a, b)
	p.leases.StopExtending(l) // a renewal in progress lacks the name, and its reply would postpone the next renewal
	p.mu.Lock()
	l.Station.Name, l.Next = hostname, i.now()
	p.mu.Unlock()
	return p.leases.Put(ctx, l)
}

// lateHostname returns the host name to add to a lease for the named container, or "" if the lease stays as it is; p.mu
// is held. A lease stays if its key is a container name, because its options were already applied. It also stays if it
// was read from disk, because it is unknown whether its endpoint has hostname=none.
func (p *pool) lateHostname(l *leases.Lease, name string) string {
	if l == nil || l.Loaded || l.Station.Name != "" || leases.NameOf(l.Key) != "" {
		return ""
	}
	return l.EndpointOptions.Over(p.Options.DHCPOptionsFor(name)).Hostname(name)
}
