package ipam

import (
	"cmp"
	"context"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/ipam/space"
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
	link = i.presentName(ctx, link, subnet)
	if i.presentName(ctx, former, subnet) == link {
		return true
	}
	return i.hostInSubnet(ctx, link, subnet) && !i.hostInSubnet(ctx, former, subnet)
}

// hostInSubnet reports whether the host has an address of a subnet on a link.
func (i *IPAM) hostInSubnet(ctx context.Context, link string, subnet netip.Prefix) bool {
	host, _ := i.addressed(ctx, link) // a missing link has no addresses
	return slices.ContainsFunc(host, func(p netip.Prefix) bool { return subnet.Contains(p.Addr()) })
}

// presentName returns the name that a network's link has now.
func (i *IPAM) presentName(ctx context.Context, link string, subnet netip.Prefix) string {
	return cmp.Or(i.driver.LinkToLAN(ctx, link, subnet.Addr()), link)
}

// noteRenamedLinks tells the lease tables whether the pools that have p's subnet on another link are on its LAN.
func (i *IPAM) noteRenamedLinks(ctx context.Context, p *pool) {
	others := i.poolsWhere(func(k space.Pool) bool { return k.Prefix == p.Prefix && k.DHCP() != "" && k.DHCP() != p.DHCP() })
	if len(others) == 0 {
		return
	}
	for _, o := range append(others, p) {
		i.dhcp.NotePresentName(o.DHCP(), i.presentName(ctx, o.DHCP(), o.Prefix))
	}
}
