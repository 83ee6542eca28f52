package driver

import (
	"context"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/supervise"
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
	return slices.ContainsFunc(r.rec.Addrs, func(a netip.Prefix) bool {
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

// mayLease reports whether a DHCP server may have leased the network's addresses. Only the IPAM knows whether one has.
func (n *network) mayLease() bool { return n.traits.LAN != "" }

// nameLeasesLocked passes the name of an endpoint's container to the IPAM, for the DHCP or address server.
// The caller holds e.mu.
func (d *Driver) nameLeasesLocked(ctx context.Context, n *network, e *endpoint) (err error) {
	// The addresses of an endpoint that no longer holds them may be another container's already.
	if !n.mayLease() && !d.served(n.rec) || !e.holdsLocked() {
		return nil
	}
	for _, a := range e.rec.Addrs {
		s, _ := n.rec.Subnet(a.Addr())
		err = join(err, d.ipam.SetContainerName(ctx, n.scopeLocked(), s.Pool, a.Addr(), e.nameLocked()))
	}
	return err
}

// LinkToLAN returns the link that now leads to the LAN that the IPAM knows by the name lan. Another card may have taken
// that name, so in is an address of the LAN, if one is known. It asks the kernel, because the engine requests an address
// before the endpoint that makes a network follow its parent. It returns "" while that parent is missing.
func (d *Driver) LinkToLAN(ctx context.Context, lan string, in netip.Addr) string {
	known := in.IsValid() && !in.IsUnspecified()
	if !known {
		if _, exists, err := d.host.Link(ctx, lan); err != nil || exists {
			return lan
		}
	}
	for _, n := range d.networksOnParents() {
		d.mu.Lock()
		rec, name := n.rec, n.traits.LAN
		d.mu.Unlock()
		if _, inSubnet := rec.Subnet(in); name != lan || known && !inSubnet {
			continue
		}
		_, at, err := d.locateParent(ctx, n, d.hostLinks(ctx))
		if err != nil {
			return ""
		}
		if at.Link.Name == "" && at.Cause == "" { // The trunk has appeared, and repair creates the VLAN interface.
			supervise.Wake(d.reconcileDue)
		}
		return at.Link.Name
	}
	return lan
}

// MaySendAsContainer reports whether the host may send frames with a container's MAC address to the LAN that the IPAM
// knows by the name lan. in is as for LinkToLAN.
//
// That takes a network of this driver whose containers have their own MAC addresses. A Linux bridge learns nothing from
// the host's frames, but Open vSwitch would send the container's traffic to the host from then on.
func (d *Driver) MaySendAsContainer(lan string, in netip.Addr) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	found := false
	for _, n := range d.networks {
		if _, inSubnet := n.rec.Subnet(in); n.traits.LAN != lan || in.IsValid() && !inSubnet {
			continue
		}
		if n.traits.ParentMAC || n.rec.Options.OVS() != "" {
			return false
		}
		found = true
	}
	return found
}
