package kernel

import (
	"context"
	"net/netip"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/kernel/rtnl"
)

// The firewall knows most links of VPN clients and virtual machines by their kind. This file finds those that could as
// well lead to a LAN or to an internet provider.

var (
	// tunnelKinds are used by VPNs such as L2TP, but also by providers.
	tunnelKinds = []string{"ppp", "gre", "ip6gre", "ipip", "sit", "ip6tnl"}
	// virtualPortKinds do not connect a bridge to a card.
	virtualPortKinds = []string{"veth", "tun", "dummy", "vxlan"}
)

// guestLinksAmong returns the links that may lead to guests, have only private IPv4 addresses, and no default route.
func (k *Kernel) guestLinksAmong(ctx context.Context, all []rtnl.Link) (names []string, err error) {
	candidates := k.guestCandidatesAmong(all)
	if len(candidates) == 0 {
		return nil, nil
	}
	routes, err := k.links.Routes(ctx, unix.RT_TABLE_UNSPEC)
	if err != nil {
		return nil, err
	}
	toInternet := map[int]bool{}
	for _, r := range defaultRoutes(routes) {
		for _, hop := range r.Hops {
			toInternet[hop.Link] = true
		}
	}
	addrs, err := k.links.AddressesOf(ctx)
	if err != nil {
		return nil, err
	}
	for _, l := range candidates {
		ipv4 := only(addrs[l.Index], func(p netip.Prefix) bool { return p.Addr().Is4() })
		public := slices.ContainsFunc(ipv4, func(p netip.Prefix) bool { return !p.Addr().IsPrivate() })
		if len(ipv4) > 0 && !public && !toInternet[l.Index] {
			names = append(names, l.Name)
		}
	}
	return names, nil
}

// guestCandidatesAmong returns the tunnels, the host-only networks of VirtualBox and VMware, and the bridges without a
// card that the firewall would take for a LAN's, as when a route leads through a virtual machine.
func (k *Kernel) guestCandidatesAmong(all []rtnl.Link) []rtnl.Link {
	hasCard := map[int]bool{}
	for _, l := range all {
		if !slices.Contains(virtualPortKinds, l.Kind) {
			hasCard[l.Master] = true
		}
	}
	// All bridges of Open vSwitch have their ports below one link.
	ovsHasCard := slices.ContainsFunc(all, func(l rtnl.Link) bool { return l.Kind == "openvswitch" && hasCard[l.Index] })
	k.mu.Lock()
	uplinks := k.uplinks
	k.mu.Unlock()
	return only(all, func(l rtnl.Link) bool {
		switch {
		case !l.Up:
			return false
		case l.Kind == "bridge":
			return !hasCard[l.Index] && slices.Contains(uplinks, l.Name)
		case l.Kind == "openvswitch":
			return !ovsHasCard
		}
		return slices.Contains(tunnelKinds, l.Kind) || strings.HasPrefix(l.Name, "vboxnet") || strings.HasPrefix(l.Name, "vmnet")
	})
}
