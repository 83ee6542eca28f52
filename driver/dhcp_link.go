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
