package request

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/allocation"
)

func route(to, via string) allocation.Route {
	r := allocation.Route{Destination: netip.MustParsePrefix(to)}
	if via != "" {
		r.NextHop = netip.MustParseAddr(via)
	}
	return r
}

// Any device on the LAN may act as a DHCP server. Such a device must not be able to cut containers off from other
// networks, prevent them from starting, or inflate records.
func TestHarmfulDHCPRoutesAndMTUsAreNotApplied(t *testing.T) {
	n := record.Network{Mode: "macvlan", MTU: 1500, Subnets: []record.Subnet{{Pool: netip.MustParsePrefix("10.1.0.0/24")}},
		Options: record.Options{Routes: []record.Route{record.Route(route("10.90.0.0/16", "10.1.0.9"))}}}
	others := map[netip.Prefix]string{
		netip.MustParsePrefix("10.5.0.0/24"): "that of network 2a2b3c4d5e6f",
		netip.MustParsePrefix("10.8.0.0/16"): "that of wg0 on the host",
	}
	a := netip.MustParseAddr("10.1.0.2")
	for _, c := range []struct {
		to, via string
		left    string // the reason why the route is left out; "" if it is applied, "-" if it is left out silently
	}{
		{"10.80.0.0/12", "10.1.0.254", ""},
		{"10.81.0.0/24", "", ""},
		{"10.90.0.0/16", "10.1.0.254", "-"},
		{"10.1.0.128/25", "10.1.0.254", "-"},
		{"10.0.0.0/8", "10.1.0.254", "covers the network's own subnet"},
		{"0.0.0.0/1", "10.1.0.254", "covers addresses that no router leads to"},
		{"128.0.0.0/1", "10.1.0.254", "covers addresses that no router leads to"},
		{"0.0.0.0/0", "", "covers addresses that no router leads to"},
		{"169.254.169.254/32", "10.1.0.254", "covers addresses that no router leads to"},
		{"10.5.0.0/24", "10.1.0.254", "covers 10.5.0.0/24, which is that of network 2a2b3c4d5e6f"},
		{"10.5.0.7/32", "10.1.0.254", "covers 10.5.0.0/24, which is that of network 2a2b3c4d5e6f"},
		{"10.8.0.0/13", "10.1.0.254", "covers 10.8.0.0/16, which is that of wg0 on the host"},
		{"10.81.0.0/16", "10.2.0.1", "has a router outside 10.1.0.0/24"},
		{"10.81.0.0/16", "10.1.0.2", "has a router outside 10.1.0.0/24"},
		{"fd00:9::/64", "", "covers addresses that no router leads to"},
	} {
		var e record.Endpoint
		left := strings.Join(ApplyServerRoutes(n, &e, a, allocation.DHCPSettings{Routes: []allocation.Route{route(c.to, c.via)}}, others), "; ")
		want := fmt.Sprintf("route %s %s", c.to, c.left)
		if c.left == "" || c.left == "-" {
			want = ""
		}
		if left != want || (len(e.Routes) == 1) != (c.left == "") {
			t.Errorf("%s via %s: took %v, left out %q, want %q", c.to, c.via, e.Routes, left, want)
		}
	}
	// The server sends thousands of routes, some of them duplicates.
	var many allocation.DHCPSettings
	many.MoreRoutes = 100
	for i := range 5000 {
		many.Routes = append(many.Routes, route(fmt.Sprintf("100.%d.%d.0/24", 64+i/250, i%250), "10.1.0.254"), route("100.64.0.0/24", "10.1.0.254"),
			route("10.5.0.0/24", "10.1.0.254"))
	}
	var e record.Endpoint
	left := ApplyServerRoutes(n, &e, a, many, others)
	if len(e.Routes) != maxRoutes || len(left) > maxLeftOut+2 || len(strings.Join(left, "; ")) > 1000 {
		t.Errorf("%d routes taken, left out %q", len(e.Routes), left)
	}
	if got := left[maxLeftOut:]; len(got) != 2 || !strings.HasSuffix(got[0], " more routes for the same or other reasons") ||
		!strings.HasSuffix(got[1], " more routes above the limit of 32") {
		t.Errorf("of the rest it says %q", got)
	}
	// The server sends a few conflicting routes, fewer than the limit on routes.
	var few allocation.DHCPSettings
	for i := range 6 {
		few.Routes = append(few.Routes, route(fmt.Sprintf("10.5.0.%d/32", i), "10.1.0.254"))
	}
	e = record.Endpoint{}
	if left := ApplyServerRoutes(n, &e, a, few, others); len(left) != maxLeftOut+1 || left[maxLeftOut] != "2 more routes for the same or other reasons" {
		t.Errorf("left out %q", left)
	}
	for mtu, want := range map[int]int{0: 0, 68: 0, 575: 0, 576: 576, 1499: 1499, 1500: 0, 65535: 0} {
		e = record.Endpoint{}
		note := ApplyServerMTU(n, &e, mtu, true, nil)
		if e.MTU != want || (note != "") != (mtu > 0 && mtu < 576) {
			t.Errorf("MTU %d: taken %d, %q", mtu, e.MTU, note)
		}
	}
}

// An address server may send IPv6 routes, unlike a DHCP server.
func TestOnlyValidIPv6RoutesFromServerAreApplied(t *testing.T) {
	n := record.Network{Subnets: []record.Subnet{{Pool: netip.MustParsePrefix("fd00:1::/64")}}}
	var e record.Endpoint
	good := route("fd00:7::/48", "fd00:1::1")
	left := ApplyServerRoutes(n, &e, netip.MustParseAddr("fd00:1::2"), allocation.DHCPSettings{Routes: []allocation.Route{
		good, route("::/0", "fd00:1::1"), route("fe80::/64", "fd00:1::1"), route("10.7.0.0/16", "fd00:1::1"), route("fd00:8::/48", "fd00:2::1"),
	}}, nil)
	if len(e.Routes) != 1 || e.Routes[0] != record.Route(good) || len(left) != 4 {
		t.Errorf("applied %v, left out %q", e.Routes, left)
	}
}
