package leases

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/ipam/internal/allocator"
)

// NoGateway returns the value that means "no gateway" for a subnet. Up to version 27, the engine does not accept an
// empty response and requests a gateway.
//
// Upstream: Docker 27.5.1: libnetwork/network.go, ipamAllocateVersion.
func NoGateway(subnet netip.Prefix) netip.Prefix {
	if !subnet.IsValid() {
		return netip.Prefix{}
	}
	a := netip.IPv4Unspecified()
	if subnet.Addr().Is6() {
		a = netip.IPv6Unspecified()
	}
	return netip.PrefixFrom(a, subnet.Bits())
}

// DiscoverSubnet requests an offer from the DHCP server on a link and derives the subnet and router from it. If the
// user gave the subnet, the server need not reply, and the link need not exist yet. host has the host's addresses on
// the link. Their mask overrides the server's, because all devices on a LAN need the same mask.
func (m *Manager) DiscoverSubnet(
	ctx context.Context, link string, client dhcp.Identity, given netip.Prefix, host []netip.Prefix,
) (subnet, router netip.Prefix, err error) {
	l, err := m.probe(ctx, link, client, false)
	if err != nil && given.IsValid() {
		m.log.WithError(err).Warnf("subnet %s is used as given, and has no gateway unless --gateway names one: asking the DHCP server on %s failed",
			given, link)
		return given, netip.Prefix{}, nil
	}
	if err != nil {
		return subnet, router, discoveryError(link, err)
	}
	a := l.Address.Addr()
	subnet = l.Address.Masked()
	if l.Address.Bits() > 30 && given.Contains(a) { // a /31 or /32 mask does not reveal the LAN's subnet
		subnet = given
	}
	for _, p := range host {
		switch {
		case p.IsSingleIP():
		case p.Contains(a):
			subnet = p.Masked()
		case p.Masked() == given && (p.Overlaps(l.Address) || l.Address.Bits() > 30):
			return subnet, router, fmt.Errorf("ipam option dhcp=%s: the DHCP server %s offered %s, but this host has %s there; "+
				"correct the mask of one of them", link, l.Server, l.Address, p)
		}
	}
	switch {
	case subnet == given:
	case given == l.Address.Masked(): // use the server's mask, which drivers other than weft's accept
		subnet = given
	case subnet.IsSingleIP():
		return subnet, router, fmt.Errorf("ipam option dhcp=%s: the DHCP server %s offered %s without the LAN's mask; set --subnet to the LAN's subnet",
			link, l.Server, a)
	case given.IsValid():
		return subnet, router, fmt.Errorf("ipam option dhcp=%s: the DHCP server %s hands out addresses of %s, not of %s; set --subnet %s, or leave it out",
			link, l.Server, subnet, given, subnet)
	}
	if err := allocator.CheckSubnet(subnet); err != nil {
		return subnet, router, fmt.Errorf("ipam option dhcp=%s: the DHCP server %s offered %s: %w", link, l.Server, l.Address, err)
	}
	router = NoGateway(subnet)
	if subnet.Contains(l.Router) {
		router = netip.PrefixFrom(l.Router, subnet.Bits())
	}
	return subnet, router, nil
}

// discoveryError describes a failed query for the subnet of a new network.
func discoveryError(link string, err error) error {
	if errors.Is(err, dhcp.ErrNoLink) {
		return fmt.Errorf("ipam option dhcp=%s: %w; set --subnet if the network is to create the link (a VLAN)", link, err)
	}
	return fmt.Errorf("ipam option dhcp=%s: %w", link, err)
}

// Router queries the DHCP server on a link for the router of a subnet.
func (m *Manager) Router(ctx context.Context, link string, client dhcp.Identity, subnet netip.Prefix) (netip.Addr, error) {
	l, err := m.probe(ctx, link, client, subnet.Addr().Is6())
	if err != nil {
		return netip.Addr{}, fmt.Errorf("gateway: %w; or set --gateway", err)
	}
	if !subnet.Contains(l.Router) {
		return netip.Addr{}, fmt.Errorf("gateway: the DHCP server on %s names no router in %s; set --gateway", link, subnet)
	}
	return l.Router, nil
}

// lanBits is the prefix length of IPv6 subnets that a router advertises on a LAN (RFC 4862, 5.5.3;
// RFC 7421).
const lanBits = 64

// DiscoverSubnet6 returns the IPv6 subnet of the LAN on a link. It is the subnet of an address that the server offers,
// with the prefix length that the host has, or else /64. The engine compares an automatic subnet with the host's
// routes, and requests another one forever if they overlap. In that case, DiscoverSubnet6 returns an error, and the
// user has to give the subnet.
func (m *Manager) DiscoverSubnet6(ctx context.Context, link string, client dhcp.Identity, host []netip.Prefix) (netip.Prefix, error) {
	l, err := m.probe(ctx, link, client, true)
	if err != nil {
		return netip.Prefix{}, discoveryError(link, err)
	}
	a := l.Address.Addr()
	subnet := netip.PrefixFrom(a, lanBits).Masked()
	overlaps := false
	for _, p := range host {
		if p.Addr().Is4() || p.Bits() == 0 {
			continue
		}
		if p.Contains(a) && p.Bits() < a.BitLen() && (!overlaps || p.Bits() > subnet.Bits()) {
			subnet = p.Masked()
		}
		overlaps = overlaps || p.Overlaps(subnet)
	}
	if overlaps {
		return netip.Prefix{}, fmt.Errorf("ipam option dhcp=%s: the server hands out %s, of a subnet that this host is in; set --subnet %s", link, a, subnet)
	}
	return subnet, allocator.CheckSubnet(subnet)
}
