package kernel

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/rtnl"
)

// vpnOnlyKinds are the kinds of links that only VPNs use.
var vpnOnlyKinds = []string{"tun", "wireguard", "amneziawg", "ovpn", "ovpn-dco", "xfrm", "vti", "vti6"}

// tunnelKinds are the kinds of links that VPNs use, but also internet providers and system containers.
var tunnelKinds = []string{"ppp", "gre", "ip6gre", "ipip", "sit", "ip6tnl", "veth"}

// shortestSpecificPrefix is the shortest prefix that does not stand for the whole internet. VPN clients override the
// default route with shorter ones, such as 0.0.0.0/1 and 2000::/3.
const shortestSpecificPrefix = 7

// MemberRoutes returns the route from an address of this host to each member, and the names of the links that belong
// to VPNs.
func (k *Kernel) MemberRoutes(ctx context.Context, from netip.Addr, members []netip.Addr) (map[netip.Addr]datapath.MemberRoute, []string, error) {
	all, err := k.links.List(ctx)
	if err != nil {
		return nil, nil, fmt.Errorf("list links: %w", err)
	}
	names := make(map[int]string, len(all))
	for _, l := range all {
		names[l.Index] = l.Name
	}
	addrs, err := k.links.AddressesOf(ctx)
	if err != nil {
		return nil, nil, fmt.Errorf("list addresses: %w", err)
	}
	routes := make(map[netip.Addr]datapath.MemberRoute, len(members))
	for _, member := range members {
		links, bits := k.links.MatchRoute(from, member)
		route := datapath.MemberRoute{Default: bits < shortestSpecificPrefix}
		for _, index := range links {
			if name, ok := names[index]; ok {
				route.Links = append(route.Links, name)
			}
			for _, a := range addrs[index] {
				if a.Bits() == bits && a.Contains(member) {
					route.Subnet = a.Masked()
				}
			}
		}
		routes[member] = route
	}
	vpns, err := k.vpnLinksAmong(ctx, all)
	return routes, vpns, err
}

// vpnLinksAmong returns the links of VPNs. A tunnel of another kind, or a veth, may lead to a VPN or to the internet. It
// counts as a VPN's if only other links have a default route.
func (k *Kernel) vpnLinksAmong(ctx context.Context, all []rtnl.Link) (names []string, err error) {
	var doubtful []rtnl.Link
	for _, l := range all {
		switch {
		case l.Ours() || l.Another() || l.Master != 0:
		case slices.Contains(vpnOnlyKinds, l.Kind):
			names = append(names, l.Name)
		case l.Up && slices.Contains(tunnelKinds, l.Kind):
			doubtful = append(doubtful, l)
		}
	}
	if len(doubtful) == 0 {
		return names, nil
	}
	routes, err := k.links.Routes(ctx, unix.RT_TABLE_MAIN)
	if err != nil {
		return nil, err
	}
	hasDefault := map[int]bool{}
	for _, r := range defaultRoutes(routes) {
		for _, hop := range r.Hops {
			hasDefault[hop.Link] = true
		}
	}
	for _, l := range doubtful {
		if len(hasDefault) > 0 && !hasDefault[l.Index] {
			names = append(names, l.Name)
		}
	}
	return names, nil
}
