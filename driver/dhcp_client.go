package driver

import (
	"context"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/internal/datapath"
)

// chosenMAC returns the MAC address that the engine sent, or zero if the endpoint has to use its parent's.
func (r endpointRequest) chosenMAC() datapath.MAC {
	if r.n.traits.ParentMAC {
		return datapath.MAC{}
	}
	return r.rec.MAC
}

// leasePending reports whether the DHCP server has yet to grant an address of a new endpoint.
func (d *Driver) leasePending(r endpointRequest) bool {
	return d.ipam.LeasePending != nil && slices.ContainsFunc(r.rec.Addrs, func(a netip.Prefix) bool {
		s, _ := r.netRec.Subnet(a.Addr())
		return d.ipam.LeasePending(d.scope(r.netRec), s.Pool, a.Addr())
	})
}

// setDHCPClient passes the MAC address and the DHCP options of a new endpoint to the IPAM. No lock is held.
func (d *Driver) setDHCPClient(ctx context.Context, r endpointRequest) error {
	for _, a := range r.rec.Addrs {
		s, _ := r.netRec.Subnet(a.Addr())
		if err := d.ipam.SetDHCPClient(ctx, d.scope(r.netRec), s.Pool, a.Addr(), r.chosenMAC(), r.options.DHCPOptions); err != nil {
			return err
		}
	}
	return nil
}
