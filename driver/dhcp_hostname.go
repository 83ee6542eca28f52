package driver

import "context"

// mayLease reports whether a DHCP server may have leased the network's addresses. Only the IPAM knows whether one has.
func (n *network) mayLease() bool { return n.traits.LAN != "" }

// nameLeases passes the name of an endpoint's container to the IPAM, for the DHCP or address server. The endpoint is locked.
func (d *Driver) nameLeases(ctx context.Context, n *network, e *endpoint) (err error) {
	// The addresses of an endpoint that no longer holds them may be another container's already.
	if !n.mayLease() && !d.served(n.rec) || !e.holds() {
		return nil
	}
	for _, a := range e.rec.Addrs {
		s, _ := n.rec.Subnet(a.Addr())
		err = join(err, d.ipam.SetContainerName(ctx, n.scope(), s.Pool, a.Addr(), e.name()))
	}
	return err
}
