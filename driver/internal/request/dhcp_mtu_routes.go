package request

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/allocation"
)

// maxRoutes limits the routes that a container gets from a DHCP server.
const maxRoutes = 32

// unroutable has the destinations that no router of a LAN leads to: loopback, link-local, multicast and
// reserved addresses.
var unroutable = []netip.Prefix{
	netip.MustParsePrefix("0.0.0.0/8"), netip.MustParsePrefix("127.0.0.0/8"), netip.MustParsePrefix("169.254.0.0/16"),
	netip.MustParsePrefix("224.0.0.0/3"), netip.MustParsePrefix("::/80"), netip.MustParsePrefix("fe80::/10"), netip.MustParsePrefix("ff00::/8"),
}

// ApplyServerMTU applies the server's MTU if the user set none and the parent supports it. Otherwise it returns the
// reason, if that is worth reporting. On a bridge, it applies no MTU: a bridge has the lowest MTU of its ports, so the
// host would get the lower MTU too. advise says how to give the network options.
func ApplyServerMTU(n record.Network, e *record.Endpoint, mtu int, onParent bool, advise func(record.Network, ...string) string) (note string) {
	least, _ := n.LeastMTU()
	switch {
	case mtu == 0 || n.Options.MTU != 0 || mtu >= n.MTU:
		return ""
	case mtu < least:
		return fmt.Sprintf("MTU %d is below the %d that every device supports", mtu, least)
	case !onParent:
		advice := advise(n, fmt.Sprintf("mtu=%d", mtu))
		return fmt.Sprintf("MTU %d would also apply to the bridge, and so to the host; to use it, %s", mtu, advice)
	}
	e.MTU = mtu
	return ""
}

// ApplyServerRoutes applies the server's routes that cause no conflict. The engine does not connect a
// container to a network whose subnet contains the destination of one of its routes, and the kernel
// rejects a duplicate destination.
//
// Upstream: Docker 29.6.0: daemon/libnetwork/osl/interface_linux.go, checkRouteConflict.
func ApplyServerRoutes(n record.Network, e *record.Endpoint, a netip.Addr, l allocation.DHCPSettings, others map[netip.Prefix]string) (left []string) {
	taken := map[netip.Prefix]bool{}
	for _, r := range slices.Concat(n.Options.Routes, e.Routes) {
		taken[r.Destination] = true
	}
	own, _ := n.Subnet(a)
	unlisted := 0
	for _, r := range l.Routes {
		to, why := r.Destination, ""
		switch {
		case taken[to] || own.Pool.Contains(to.Addr()) && own.Pool.Bits() <= to.Bits():
			continue // the route exists already, or the destination is in the network's own subnet
		case to.Addr().Is4() != a.Is4() || slices.ContainsFunc(unroutable, to.Overlaps):
			why = "covers addresses that no router leads to"
		case to.Overlaps(own.Pool):
			why = "covers the network's own subnet"
		case r.NextHop.IsValid() && r.NextHop != own.LinkLocalRouter() && (!own.Pool.Contains(r.NextHop) || r.NextHop == a):
			why = "has a router outside " + own.Pool.String()
		case len(e.Routes) >= maxRoutes:
			l.MoreRoutes++
			continue
		default:
			for _, p := range slices.SortedFunc(maps.Keys(others), netip.Prefix.Compare) {
				if to.Overlaps(p) {
					why = fmt.Sprintf("covers %s, which is %s", p, others[p])
					break
				}
			}
		}
		if why == "" {
			taken[to] = true
			e.Routes = append(e.Routes, record.Route(r))
		} else if len(left) < maxLeftOut {
			left = append(left, fmt.Sprintf("route %s %s", to, why))
		} else {
			unlisted++
		}
	}
	if unlisted > 0 {
		left = append(left, fmt.Sprintf("%d more routes for the same or other reasons", unlisted))
	}
	if l.MoreRoutes > 0 {
		left = append(left, fmt.Sprintf("%d more routes above the limit of %d", l.MoreRoutes, maxRoutes))
	}
	return left
}

// maxLeftOut limits how many omitted routes are listed.
const maxLeftOut = 4
