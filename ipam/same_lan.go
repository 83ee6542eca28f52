package ipam

import (
	"context"
	"net/netip"
	"slices"
)

// sameLAN reports whether a link leads to the LAN of earlier networks on the link former: it has the same name, or the
// host's own address in the subnet is on it and not on former, as after a rename. That decides only which address and
// DHCP client a container name prefers. The user has chosen the link.
func (i *IPAM) sameLAN(ctx context.Context, former, link string, subnet netip.Prefix) bool {
	if former == link {
		return true
	}
	if former == "" || link == "" { // one of the networks is on no LAN
		return false
	}
	return i.hostInSubnet(ctx, link, subnet) && !i.hostInSubnet(ctx, former, subnet)
}

// hostInSubnet reports whether the host has an address of a subnet on a link.
func (i *IPAM) hostInSubnet(ctx context.Context, link string, subnet netip.Prefix) bool {
	host, _ := i.addressed(ctx, link) // a missing link has no addresses
	return slices.ContainsFunc(host, func(p netip.Prefix) bool { return subnet.Contains(p.Addr()) })
}
