package hostinfo

import (
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Addition is an address or a route on a link.
type Addition struct {
	Description string
	// Object and Value name it for the program ip, as in "route" and "default".
	Object, Value string
}

// zeroconfBits is the prefix length of the IPv4 link-local address that a DHCP client falls back to (RFC 3927).
const zeroconfBits = 16

// foreignAddress reports whether an address on one of weft's links is from another program.
func foreignAddress(kind string, a netip.Prefix, flags int) bool {
	switch {
	case a.Addr().Is6() && (a.Addr().IsLinkLocalUnicast() || kind == "vlan"): // The kernel adds these.
		return false
	case flags&unix.IFA_F_PERMANENT == 0: // weft's addresses never expire.
		return true
	case kind == "macvlan", kind == "ipvlan":
		return !a.IsSingleIP()
	case kind == "bridge":
		return a.Addr().IsLinkLocalUnicast() && a.Bits() == zeroconfBits
	}
	return slices.Contains([]string{"veth", "vxlan", "vlan", "dummy"}, kind) // weft gives these no address.
}

// noteForeignRoute adds a route to the Foreign list of its link, if the link is weft's and the route looks like a DHCP
// client's. ConnMan does not mark its routes, so all default routes for IPv4 count.
func noteForeignRoute(links []Link, name string, r netlink.Route) {
	to, _ := prefix(r.Dst)
	isDefault := to.Bits() <= 0
	if r.Table != unix.RT_TABLE_MAIN || r.Family != unix.AF_INET || r.Protocol != unix.RTPROT_DHCP && !isDefault {
		return
	}
	i := slices.IndexFunc(links, func(l Link) bool { return l.Ours && l.Name == name })
	switch {
	case i < 0:
	case isDefault:
		links[i].Foreign = append(links[i].Foreign, Addition{"a default route", "route", "default"})
	default:
		links[i].Foreign = append(links[i].Foreign, Addition{"a route to " + to.String(), "route", to.String()})
	}
}
