package hostinfo

import (
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/lanlink"
)

var (
	// vpnKinds are the kinds of links on which the clients of a VPN arrive.
	vpnKinds = []string{"tun", "tuntap", "wireguard", "amneziawg", "ovpn", "ovpn-dco", "xfrm", "vti", "vti6"}
	// tunnelKinds are used by VPNs such as L2TP, but also by internet providers.
	tunnelKinds = []string{"ppp", "gre", "ip6gre", "ipip", "sit", "ip6tnl"}
	// virtualPortKinds do not connect a bridge to a card.
	virtualPortKinds = []string{"veth", "tun", "tuntap", "dummy", "vxlan"}
)

// GuestLinks returns the links that lead to the host's VPN clients and virtual machines.
func GuestLinks(links []Link) (guests []Link) {
	for _, l := range links {
		if !l.Ours && len(l.Addrs) > 0 && l.leadsToGuests(links) {
			guests = append(guests, l)
		}
	}
	return guests
}

func (l Link) leadsToGuests(all []Link) bool {
	switch {
	case l.Kind == "bridge":
		isCard := func(port Link) bool { return port.PortOf == l.Name && !slices.Contains(virtualPortKinds, port.Kind) }
		return !lanlink.IsDockerBridge(l.Name) && !slices.ContainsFunc(all, isCard)
	case slices.Contains(tunnelKinds, l.Kind):
		return l.Addrs[0].Addr().IsPrivate()
	}
	return slices.Contains(vpnKinds, l.Kind) || strings.HasPrefix(l.Name, "vboxnet") || strings.HasPrefix(l.Name, "vmnet")
}
