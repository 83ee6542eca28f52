package driver

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/errtext"
)

// checkServiceLocked rejects a service address that the endpoint cannot have, and an endpoint whose own address belongs
// to a service. In the second case, a swarm gives its next task another address.
// The caller holds n.mu.
func (d *Driver) checkServiceLocked(n *network, e record.Endpoint) error {
	if n.serves.Load() || e.Service.Last.IsValid() {
		if err := d.cluster.AdmitEndpoint(n.rec, e); err != nil {
			return err
		}
	}
	for _, a := range []netip.Addr{e.Service.Shared, e.Service.Own, e.Service.Last} {
		if !a.IsValid() {
			continue
		}
		s, err := n.rec.SubnetOf(a)
		if err != nil {
			return fmt.Errorf("service address %w", err)
		}
		if slices.ContainsFunc(e.Addrs, func(p netip.Prefix) bool { return p.Addr() == a }) {
			return fmt.Errorf("service address %s is the container's own; create the network with an --ip-range that does not have it", a)
		}
		if a == s.Gateway.Addr() {
			return fmt.Errorf("service address %s is the gateway's; "+errtext.ChooseAnother, a)
		}
		if host, ok := d.cluster.Holder(n.rec, a); ok {
			return inUseOnHostError(host, a)
		}
		if err := d.checkFreeLocally(n, a); err != nil {
			return err
		}
	}
	return nil
}

// checkFreeLocally returns an error if an endpoint of this host has the address.
func (d *Driver) checkFreeLocally(n *network, a netip.Addr) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if e := n.holders[a.String()]; e != nil && e.holdsLocked() {
		return inUseErrorLocked(e, record.Endpoint{})
	}
	return nil
}

// isService reports whether an address of a network is that of a service.
func (d *Driver) isService(n record.Network, a netip.Addr) bool {
	return d.cluster.AdmitEndpoint(n, record.Endpoint{Addrs: []netip.Prefix{netip.PrefixFrom(a, a.BitLen())}}) != nil
}

// updateServicePorts adds the service ports of a network's containers when the network gets its first service address,
// and removes them when it loses its last.
func (d *Driver) updateServicePorts(ctx context.Context, n *network) error {
	d.mu.Lock()
	serves := len(n.remote.ServiceEntries) > 0
	d.mu.Unlock()
	if n.serves.Load() == serves {
		return nil
	}
	n.mu.Lock() // Without the lock, an endpoint could be added or removed with the old value of n.serves.
	defer n.mu.Unlock()
	d.mu.Lock()
	var s datapath.State
	for _, e := range n.endpoints {
		if e.holdsLocked() {
			s.ServicePorts = append(s.ServicePorts, d.backends[n.rec.Mode].Endpoint(n.rec, e.rec).ServicePorts...)
		}
	}
	gone := n.deleting
	d.mu.Unlock()
	if gone {
		return nil // Deleting the network removes the service ports too.
	}
	n.serves.Store(serves)
	var err error
	if serves {
		_, err = d.kernel.Ensure(ctx, s)
	} else {
		err = d.kernel.Remove(ctx, s)
	}
	if err != nil {
		n.serves.Store(!serves)
		return fmt.Errorf("network %s: service addresses: %w", record.Short(n.rec.ID), err)
	}
	return nil
}
