package prefetch

import (
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"slices"

	"github.com/weftnet/weft/internal/ipamapi"
	"github.com/weftnet/weft/ipam/internal/allocator"
)

func usable(subnet netip.Prefix, a netip.Addr) bool {
	first, last := allocator.Usable(subnet)
	return subnet.Contains(a) && !a.Less(first) && !last.Less(a)
}

// usableGateway reports whether an address can be a subnet's gateway. An IPv6 router may also have a link-local address
// or the subnet's own, which is the Subnet-Router anycast address of RFC 4291.
func usableGateway(subnet netip.Prefix, a netip.Addr) bool {
	return usable(subnet, a) || subnet.Addr().Is6() && (a == subnet.Addr() || linkLocal6.Contains(a))
}

var linkLocal6 = netip.MustParsePrefix("fe80::/64")

// checkNetwork validates the response to the server's "network" call. The driver filters the MTU and routes, as it does
// for DHCP.
func checkNetwork(q ipamapi.Request, a ipamapi.Answer) error {
	switch {
	case a.Network == "" || len(a.Network) > 255 || !a.Subnet.IsValid():
		return fmt.Errorf("it lacks the subnet, or an ID of 1 to 255 bytes")
	case q.Subnet.IsValid() && a.Subnet != q.Subnet || a.Subnet.Addr().Is6() != q.IPv6:
		return fmt.Errorf("subnet %s was not asked for", a.Subnet)
	case a.Gateway.IsValid() && !usableGateway(a.Subnet, a.Gateway):
		return fmt.Errorf("gateway %s is not usable in %s", a.Gateway.WithZone(""), a.Subnet)
	case a.MTU < 0 || len(a.Routes) > 256 || slices.ContainsFunc(a.Routes, func(r ipamapi.Route) bool {
		return !r.Destination.IsValid() || r.Destination != r.Destination.Masked() || r.NextHop.Zone() != ""
	}):
		return fmt.Errorf("the MTU or a route is malformed, or there are more than 256 routes")
	}
	return allocator.CheckSubnet(a.Subnet)
}

// checkAddress validates the address in the response to an allocation (the "take" call). inUse means that this host has
// assigned the address.
func (r record) checkAddress(want, a netip.Addr, inUse bool) error {
	switch {
	case !usable(r.Subnet, a) || a == r.Gateway:
		return fmt.Errorf("address %s is the gateway's, or not usable in %s", a.WithZone(""), r.Subnet)
	case want.IsValid() && a != want:
		return fmt.Errorf("address %s is not the requested %s", a, want)
	case !want.IsValid() && (inUse || r.owns(a)):
		return fmt.Errorf("this host has address %s already", a)
	}
	return nil
}

// checkMAC returns the MAC address that came with an address, if any, in its usual form.
func (r record) checkMAC(a netip.Addr, text string) (string, error) {
	if text == "" {
		return "", nil
	}
	mac, err := net.ParseMAC(text)
	if err != nil || len(mac) != 6 || mac[0]&1 != 0 || [6]byte(mac) == [6]byte{} {
		return "", fmt.Errorf("%.40q is not a unicast MAC address", text)
	}
	for other, g := range r.Grants {
		if other != a && g.MAC == mac.String() && !g.Back {
			return "", fmt.Errorf("MAC address %s belongs to %s already", mac, other)
		}
	}
	return mac.String(), nil
}

var labelValue = regexp.MustCompile(`^[A-Za-z0-9._:-]{1,128}$`)

func checkLabels(labels map[string]string) error {
	for k, v := range labels {
		if k != "iface-id" && k != "iface-status" && k != "vm-id" || !labelValue.MatchString(v) {
			return fmt.Errorf("label %.40q=%.40q: weft takes iface-id, iface-status and vm-id, with 1 to 128 letters, digits or ._:-", k, v)
		}
	}
	return nil
}

func (v *server) invalid(err error) error { return v.errorf("sends an invalid response: %w", err) }
