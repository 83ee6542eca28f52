package ipam

import (
	"context"
	"net/netip"

	"github.com/weftnet/weft/ipam/leases"
)

// SetContainerName gives the lease of an address the host name that belongs to a container, whose name became known only
// after the address was leased. It does not wait for the server: it makes the lease due, and the extension carries the
// name. Nothing else about the client changes. lan is the link of the network's LAN. An address server learns the
// name in the same way.
func (i *IPAM) SetContainerName(ctx context.Context, lan string, prefix netip.Prefix, a netip.Addr, name string) error {
	if s := i.StockOf(prefix, a); s != nil {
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
	p.leases.StopExtending(l) // a request under way lacks the name, and its answer would postpone the next one
	p.mu.Lock()
	l.Station.Name, l.Next = hostname, i.now()
	p.mu.Unlock()
	return p.leases.Put(ctx, l)
}

// lateHostname returns the host name to add to a lease for the container of a name, or "" if the lease stays as it is;
// p.mu is held. A client whose key is a name has had its options applied. For a lease from disk, it is unknown whether
// its endpoint has hostname=none.
func (p *pool) lateHostname(l *leases.Lease, name string) string {
	if l == nil || l.Loaded || l.Station.Name != "" || leases.NameOf(l.Key) != "" {
		return ""
	}
	return l.EndpointOptions.Over(p.Options.DHCPOptionsFor(name)).Hostname(name)
}
