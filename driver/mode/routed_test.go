package mode

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/plugin"
)

// routedNetwork parses and validates a routed network with the first address of the subnet as its gateway.
func routedNetwork(subnet string, options map[string]any) (record.Network, error) {
	n, err := record.ParseNetworkOptions(map[string]any{plugin.OptionGeneric: options}, []string{record.ModeRouted}, record.ModeRouted)
	if err != nil {
		return n, err
	}
	pool := netip.MustParsePrefix(subnet)
	n.ID, n.MTU = strings.Repeat("a", 64), 1500
	n.Subnets = []record.Subnet{{Pool: pool, Gateway: netip.PrefixFrom(pool.Addr().Next(), pool.Bits())}}
	return n, Routed{}.Validate(&n)
}

func TestRoutedModeRejectsConflictingOptions(t *testing.T) {
	for _, c := range []struct{ subnet, name, value, want string }{
		{"10.1.0.0/24", "route_table", "254", "from 1 to 252"},
		{"10.1.0.0/24", "route_table", "0", "from 1 to 252"},
		{"10.1.0.0/24", "route_when", "up", "running, healthy"},
		{"10.1.0.0/24", "com.docker.network.internal", "true", "--internal"},
		{"10.1.0.0/24", "egress", "engine", "conflicts with egress=engine"},
		{"10.1.0.0/24", "routes", "10.9.0.0/16 via 10.1.0.9", "conflicts with routes"},
		{"10.1.0.0/24", "dns", "true", "belongs to mode bridge"},
		{"10.1.0.0/31", "route_table", "77", "four addresses"},
	} {
		if _, err := routedNetwork(c.subnet, map[string]any{c.name: c.value}); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s %s=%s: %v, want %q", c.subnet, c.name, c.value, err, c.want)
		}
	}
}

func TestRoutedModeSendsBothSubnetHalvesToGateway(t *testing.T) {
	for subnet, want := range map[string]string{
		"10.1.4.0/22": "10.1.4.1/32 10.1.4.0/23 10.1.6.0/23 ",
		"10.1.0.4/30": "10.1.0.5/32 10.1.0.4/31 10.1.0.6/31 ",
		"fd00::/64":   "fd00::1/128 fd00::/65 fd00::8000:0:0:0/65 ",
	} {
		n, err := routedNetwork(subnet, nil)
		if err != nil {
			t.Fatal(err)
		}
		got := ""
		for _, r := range (Routed{}).Attach(n, record.Endpoint{ID: n.ID, Addrs: []netip.Prefix{n.Subnets[0].Pool}}).Routes {
			got += r.Destination.String() + " "
		}
		if got != want {
			t.Errorf("%s: routes to %s, want %s", subnet, got, want)
		}
	}
}

// A container's route is always in the network's own table, and in the other tables only while the container is
// announced.
func TestRoutedModeExportsOnlyAnnouncedContainers(t *testing.T) {
	for _, c := range []struct {
		when string
		e    record.Endpoint
		want string
	}{
		{"running", record.Endpoint{}, "[]"},
		{"running", record.Endpoint{Sandbox: "s"}, "[9/0 254/9]"},
		{"running", record.Endpoint{Sandbox: "s", Drained: true}, "[]"},
		{"healthy", record.Endpoint{Sandbox: "s"}, "[]"},
		{"healthy", record.Endpoint{Sandbox: "s", Healthy: true}, "[9/0 254/9]"},
		{"healthy", record.Endpoint{Sandbox: "s", Healthy: true, Drained: true}, "[]"},
	} {
		n, err := routedNetwork("fd00::/64", map[string]any{"route_table": "9", "route_when": c.when})
		if err != nil {
			t.Fatal(err)
		}
		c.e.ID, c.e.Addrs = n.ID, []netip.Prefix{netip.MustParsePrefix("fd00::5/64")}
		routes, got := Routed{}.Endpoint(n, c.e).TableRoutes, []string{}
		for _, r := range routes[1:] {
			got = append(got, fmt.Sprintf("%d/%d", r.Table, r.Metric))
		}
		if routes[0].Table != record.RoutingTable(n.ID) || fmt.Sprint(got) != c.want {
			t.Errorf("%s %+v: %v, want tables and metrics %s", c.when, c.e, routes, c.want)
		}
	}
}
