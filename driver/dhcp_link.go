package driver

import (
	"context"
	"net/netip"

	"github.com/weftnet/weft/internal/supervise"
)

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
