package driver

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/allocation"
	"github.com/weftnet/weft/internal/datapath"
)

func dhcpRoute(to, via string) allocation.Route {
	r := allocation.Route{Destination: netip.MustParsePrefix(to)}
	if via != "" {
		r.NextHop = netip.MustParseAddr(via)
	}
	return r
}

// TestEndpointGetsRoutesAndMTUFromDHCP checks that a container gets the routes and the MTU of the DHCP server that
// leased its address, also after a restart. If two of its networks have the same route, only the first provides it.
func TestEndpointGetsRoutesAndMTUFromDHCP(t *testing.T) {
	said := allocation.DHCPSettings{MTU: 1300, Routes: []allocation.Route{dhcpRoute("10.80.0.0/12", "10.1.0.254"), dhcpRoute("10.1.2.0/24", "")}}
	r := newRigWith(t, func(c *testConfig) {
		c.DHCPSettings = func(_ string, pool netip.Prefix, a netip.Addr) (allocation.DHCPSettings, bool) {
			return said, pool.Contains(a) && a.Is4()
		}
	})
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"mode":"macvlan","parent":"eth0"}`))
	r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""))
	links := func(mtu int) {
		t.Helper()
		have, err := r.kernel.Owned(t.Context())
		if err != nil || !slices.ContainsFunc(have.Children, func(c datapath.Child) bool { return c.Name == record.PeerEnd(ep1) && c.MTU == mtu }) {
			t.Errorf("links %v, want MTU %d", have.Children, mtu)
		}
	}
	links(1300)
	r.restart()
	want := `"StaticRoutes":[{"Destination":"10.80.0.0/12","RouteType":0,"NextHop":"10.1.0.254"},{"Destination":"10.1.2.0/24","RouteType":1,"NextHop":""}]`
	if answer := r.must("Join", joinBody(net1, ep1)); !strings.Contains(answer, want) {
		t.Errorf("join answers %s, want %s", answer, want)
	}
	e := r.d.statusFromMemory().Endpoints[0]
	if got := fmt.Sprint(e.MTU, e.Routes, e.LeftOut); got != "1300 [{10.80.0.0/12 10.1.0.254} {10.1.2.0/24 invalid IP}] []" {
		t.Errorf("status has %s", got)
	}
	// A second endpoint of the container must not repeat a route: the kernel rejects a duplicate destination.
	said.Routes[1] = dhcpRoute("10.3.0.0/24", "10.1.0.254")
	r.must("CreateEndpoint", createEndpoint(net1, ep2, "10.1.0.3/24", ""))
	want = `"StaticRoutes":[{"Destination":"10.3.0.0/24","RouteType":0,"NextHop":"10.1.0.254"}]`
	if answer := r.must("Join", joinBody(net1, ep2)); !strings.Contains(answer, want) {
		t.Errorf("join answers %s, want %s", answer, want)
	}
}

// A DHCP server's routes must not cover other networks' subnets
// or the host's, which containers may need to reach.
func TestOtherSubnetsListsHostAndNetworkSubnets(t *testing.T) {
	r := newRig(t)
	r.must("CreateNetwork", createNetwork(net2, "10.5.0.0/24", ""))
	r.host.addressed = map[string][]netip.Prefix{"wg0": {netip.MustParsePrefix("10.8.0.1/16"), netip.MustParsePrefix("fd00:8::1/64")}}
	got, err := r.d.otherSubnets(t.Context(), record.Network{ID: net1, Subnets: []record.Subnet{{Pool: netip.MustParsePrefix("10.1.0.0/24")}}})
	want := map[netip.Prefix]string{
		netip.MustParsePrefix("10.5.0.0/24"): "that of network " + record.Short(net2),
		netip.MustParsePrefix("10.8.0.0/16"): "that of wg0 on the host",
		netip.MustParsePrefix("fd00:8::/64"): "that of wg0 on the host",
	}
	if err != nil || !maps.Equal(got, want) {
		t.Errorf("got %v, %v, want %v", got, err, want)
	}
}

// A bridge has the lowest MTU of its ports, so the host and its whole LAN would get the DHCP server's MTU.
func TestDHCPMTUIsNotAppliedOnBridge(t *testing.T) {
	r := newRigWith(t, func(c *testConfig) {
		c.DHCPSettings = func(_ string, pool netip.Prefix, a netip.Addr) (allocation.DHCPSettings, bool) {
			return allocation.DHCPSettings{MTU: 576}, pool.Contains(a)
		}
	})
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", ""))
	r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""))
	have, err := r.kernel.Owned(t.Context())
	if err != nil || len(have.Veths) != 1 || have.Veths[0].MTU != r.d.statusFromMemory().Networks[0].MTU {
		t.Errorf("links %v: %v, want the network's MTU", have.Veths, err)
	}
	left := strings.Join(r.d.statusFromMemory().Endpoints[0].LeftOut, "; ")
	if !strings.Contains(left, "MTU 576 would also apply to the bridge, and so to the host") {
		t.Errorf("left out is %q", left)
	}
}
