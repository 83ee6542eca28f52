package driver

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/publish"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/plugin"
)

// bridgeCase is a network as a user writes it, with two endpoints: the first has every family and
// publishes ports, the second has only IPv4 if possible.
type bridgeCase struct {
	name     string
	options  string // options has key=value pairs, separated by spaces.
	internal bool
	v4, v6   bool
	ports    []plugin.PortBinding
}

var web = []plugin.PortBinding{
	{Proto: 6, Port: 80, HostPort: 8080, HostPortEnd: 8080},
	{Proto: 17, Port: 53, HostIP: netip.MustParseAddr("127.0.0.1"), HostPort: 5353, HostPortEnd: 5353},
	{Proto: 6, Port: 443, HostIP: netip.MustParseAddr("::1"), HostPort: 8443, HostPortEnd: 8443},
}

var bridgeCases = []bridgeCase{
	{name: "default", v4: true, ports: web},
	{name: "dual", v4: true, v6: true, ports: web},
	{name: "ipv6-only", v6: true, ports: web},
	{name: "internal", internal: true, v4: true, v6: true, ports: web},
	{name: "isolated", internal: true, options: "com.docker.network.bridge.gateway_mode_ipv4=isolated " +
		"com.docker.network.bridge.gateway_mode_ipv6=isolated", v4: true, v6: true},
	{name: "named", options: "com.docker.network.bridge.name=lan7 mtu=1400 com.docker.network.container_iface_prefix=lan", v4: true},
	{name: "no-icc", options: "com.docker.network.bridge.enable_icc=false", v4: true},
	{name: "no-masquerade", options: "com.docker.network.bridge.enable_ip_masquerade=false", v4: true, v6: true},
	{name: "snat", options: "com.docker.network.host_ipv4=192.0.2.7 com.docker.network.host_ipv6=2001:db8::7", v4: true, v6: true},
	{name: "unprotected", options: "com.docker.network.bridge.gateway_mode_ipv4=nat-unprotected " +
		"com.docker.network.bridge.gateway_mode_ipv6=nat-unprotected", v4: true, v6: true, ports: web},
	{name: "routed", options: "com.docker.network.bridge.gateway_mode_ipv4=routed com.docker.network.bridge.gateway_mode_ipv6=routed",
		v4: true, v6: true, ports: web},
	{name: "routed6", options: "com.docker.network.bridge.gateway_mode_ipv6=routed", v4: true, v6: true, ports: web},
	{name: "trusted", options: "com.docker.network.bridge.trusted_host_interfaces=vpn0:vpn1", v4: true, ports: web},
	{name: "reply", options: "com.docker.network.bridge.gateway_mode_ipv4=routed reply=same", v4: true, v6: true},
	{name: "masquerade-bridges", options: "masquerade_bridges=true", v4: true, v6: true},
	{name: "inhibit", options: "com.docker.network.bridge.inhibit_ipv4=true", v4: true, v6: true},
	{name: "binding", options: "com.docker.network.bridge.host_binding_ipv4=192.0.2.7", v4: true, v6: true, ports: web},
	{name: "existing", options: "bridge=br0", v4: true, v6: true, ports: web},
	{name: "existing-none", options: "bridge=br0 egress=none com.docker.network.bridge.enable_icc=false", v4: true},
	{name: "existing-masquerade", options: "bridge=br0 com.docker.network.bridge.enable_ip_masquerade=true", v4: true},
	{name: "ovs", options: "bridge=ovs:br-int vlan=10 trunks=30,20 rate_in=200mbit", v4: true, v6: true},
	{name: "egress-none", options: "egress=none", v4: true, ports: web},
	{name: "egress-engine", options: "egress=engine", v4: true, v6: true, ports: web},
	{name: "rates", options: "rate_in=200mbit rate_out=1.5gbit dscp=ef", v4: true, v6: true},
	{name: "fastpath", options: "fastpath=true com.docker.network.bridge.name=lan.7", v4: true, v6: true},
	{name: "host-firewall", options: "host_firewall=true", v4: true, v6: true},
	{name: "routes", options: "routes=10.8.0.0/16_via_10.1.0.254,_fd08::/32_via_fd00:1::fe", v4: true, v6: true},
}

func (c bridgeCase) network() (record.Network, error) {
	generic := map[string]any{}
	for word := range strings.FieldsSeq(c.options) {
		k, v, _ := strings.Cut(word, "=")
		generic[k] = strings.ReplaceAll(v, "_", " ")
	}
	n, err := record.ParseNetworkOptions(map[string]any{
		"com.docker.network.generic": generic, "com.docker.network.internal": c.internal,
	}, []string{"bridge"}, "bridge")
	if err != nil {
		return n, err
	}
	n.ID, n.MTU = net1, 1500
	if n.Options.MTU != 0 {
		n.MTU = n.Options.MTU
	}
	if c.v4 {
		n.Subnets = append(n.Subnets, subnet("10.1.0.0/24", "10.1.0.1/24"))
	}
	if c.v6 {
		n.Subnets = append(n.Subnets, subnet("fd00:1::/64", "fd00:1::1/64"))
	}
	return n, mode.Bridge{}.Validate(&n)
}

func subnet(pool, gateway string) record.Subnet {
	return record.Subnet{Pool: netip.MustParsePrefix(pool), Gateway: netip.MustParsePrefix(gateway)}
}

// TestBridgeStateMatchesGoldenFiles compares the kernel objects that the bridge backend derives with the golden files.
func TestBridgeStateMatchesGoldenFiles(t *testing.T) {
	for _, c := range bridgeCases {
		t.Run(c.name, func(t *testing.T) {
			n, err := c.network()
			if err != nil {
				t.Fatal(err)
			}
			var b strings.Builder
			fmt.Fprintf(&b, "# network %s internal=%t\n%s", c.options, c.internal, mode.Bridge{}.Network(n))
			for _, e := range c.endpoints(t, n) {
				fmt.Fprintf(&b, "\n# endpoint %v\n%s", e.Addrs, mode.Bridge{}.Endpoint(n, e))
				at := mode.Bridge{}.Attach(n, e)
				fmt.Fprintf(&b, "# join: %s as %s, gateways %v, routes %v, no gateway service %t\n", at.Link, at.Prefix, at.Gateways, at.Routes, at.NoGateway)
			}
			golden(t, "bridge/"+c.name+".txt", b.String())
		})
	}
}

// endpoints returns one endpoint with all of the network's families, and one without IPv6.
func (c bridgeCase) endpoints(t *testing.T, n record.Network) []record.Endpoint {
	t.Helper()
	list := goldenEndpoints(n)
	for i := range list {
		list[i].Ports = chosen(t, n, list[i], c.ports)
		list[i].Hairpin = mode.Translated(list[i].Ports)
	}
	return list
}

func goldenEndpoints(n record.Network) (list []record.Endpoint) {
	for i, addrs := range [][]string{{"10.1.0.2/24", "fd00:1::2/64"}, {"10.1.0.3/24"}} {
		e := record.Endpoint{ID: []string{ep1, ep2}[i], Network: n.ID, Rates: n.Options.Rates}
		for _, a := range addrs {
			if p := netip.MustParsePrefix(a); n.Has(record.FamilyOf(p.Addr())) {
				e.Addrs = append(e.Addrs, p)
			}
		}
		e.MAC = record.EndpointMACs(e.ID, e.Addrs)[0]
		list = append(list, e)
	}
	return list
}

// chosen returns the ports that ProgramExternalConnectivity would publish if every host port were free.
func chosen(t *testing.T, n record.Network, e record.Endpoint, bindings []plugin.PortBinding) []record.PublishedPort {
	t.Helper()
	wire := []any{}
	for _, b := range bindings {
		ip := ""
		if b.HostIP.IsValid() {
			ip = b.HostIP.String()
		}
		wire = append(wire, map[string]any{"Proto": b.Proto, "Port": b.Port, "HostIP": ip, "HostPort": b.HostPort, "HostPortEnd": b.HostPortEnd})
	}
	return chosenOf(t, n, e, map[string]any{"com.docker.network.portmap": wire})
}

func chosenOf(t *testing.T, n record.Network, e record.Endpoint, options map[string]any) []record.PublishedPort {
	t.Helper()
	portMap, err := publish.ParseMap(options)
	if err != nil {
		t.Fatal(err)
	}
	wishes, err := portMap.Wishes(n, e)
	if err != nil {
		t.Fatal(err)
	}
	free := func(_ context.Context, r datapath.PortRequest) (uint16, error) { return r.First, nil }
	ports, err := publish.Choose(t.Context(), free, nil, wishes)
	if err != nil {
		t.Fatal(err)
	}
	return ports
}

func TestBridgeRefusesContradictoryOptions(t *testing.T) {
	for _, c := range []struct {
		bridgeCase
		want []string
	}{
		{bridgeCase{options: "bridge=br0 com.docker.network.bridge.name=br1", v4: true}, []string{"bridge=br0", "bridge.name=br1"}},
		{bridgeCase{options: "com.docker.network.bridge.gateway_mode_ipv4=isolated", v4: true}, []string{"isolated", "--internal"}},
		{bridgeCase{options: "egress=engine", internal: true, v4: true}, []string{"egress=engine", "--internal"}},
		{bridgeCase{options: "egress=driver", internal: true, v4: true}, []string{"egress=driver", "--internal"}},
		{bridgeCase{options: "egress=none com.docker.network.host_ipv4=192.0.2.1", v4: true}, []string{"host_ipv4", "egress=none"}},
		{bridgeCase{options: "egress=engine com.docker.network.bridge.gateway_mode_ipv4=routed", v4: true}, []string{"gateway_mode_ipv4", "egress=engine"}},
		{bridgeCase{options: "com.docker.network.host_ipv4=192.0.2.1 com.docker.network.bridge.enable_ip_masquerade=false", v4: true},
			[]string{"host_ipv4", "enable_ip_masquerade=true"}},
		{bridgeCase{options: "bridge=br0", internal: true, v4: true}, []string{"bridge=br0", "--internal", "egress=none"}},
		{bridgeCase{options: "bridge=br0 com.docker.network.bridge.inhibit_ipv4=true", v4: true}, []string{"inhibit_ipv4", "bridge=br0"}},
		{bridgeCase{options: "bridge=br0 com.docker.network.bridge.trusted_host_interfaces=x", v4: true}, []string{"trusted_host_interfaces", "bridge=br0"}},
		{bridgeCase{options: "bridge=br0 com.docker.network.bridge.gateway_mode_ipv4=routed", v4: true}, []string{"gateway mode", "bridge=br0"}},
		{bridgeCase{options: "bridge=br0 dns=true", v4: true}, []string{"option dns", "bridge=br0"}},
		{bridgeCase{options: "dns=true com.docker.network.bridge.inhibit_ipv4=true", v4: true}, []string{"option dns", "inhibit_ipv4"}},
		{bridgeCase{options: "fastpath=true policy=closed", v4: true}, []string{"fastpath=true", "a policy"}},
		{bridgeCase{options: "fastpath=true egress_policy=lan", v4: true}, []string{"fastpath=true", "a policy"}},
		{bridgeCase{options: "fastpath=true rate_in=1mbit", v4: true}, []string{"fastpath=true", "rate_in=1mbit"}},
		{bridgeCase{options: "fastpath=true dscp=0", v4: true}, []string{"fastpath=true", "dscp=0"}},
		{bridgeCase{options: "fastpath=true com.docker.network.bridge.enable_icc=false", v4: true}, []string{"fastpath=true", "enable_icc=false"}},
		{bridgeCase{options: "fastpath=true bridge=br0", v4: true}, []string{"fastpath=true", "br0"}},
		{bridgeCase{options: "fastpath=true bridge=ovs:br-int", v4: true}, []string{"fastpath=true", "ovs:br-int"}},
		{bridgeCase{options: "fastpath=true egress=group:vpn", v4: true}, []string{"fastpath=true", "egress=group:vpn"}},
		{bridgeCase{options: "fastpath=true egress_allow=example.com", v4: true}, []string{"fastpath=true", "egress_allow"}},
		{bridgeCase{options: "host_firewall=true bridge=br0", v4: true}, []string{"host_firewall=true", "bridge=br0"}},
		{bridgeCase{options: "host_firewall=true egress=engine", v4: true}, []string{"host_firewall", "egress=driver"}},
		{bridgeCase{options: "mtu=1279", v6: true}, []string{"1279", "1280"}},
		{bridgeCase{options: "routes=10.8.0.0/16_via_10.2.0.1", v4: true}, []string{"10.2.0.1", "10.1.0.0/24"}},
		{bridgeCase{options: "routes=10.1.0.0/25_via_10.1.0.9", v4: true}, []string{"10.1.0.0/25", "10.1.0.0/24"}},
		{bridgeCase{options: "mtu=1400 com.docker.network.driver.mtu=1500", v4: true}, []string{"mtu=1400", "driver.mtu=1500"}},
	} {
		_, err := c.network()
		if err == nil {
			t.Errorf("%s: accepted", c.options)
			continue
		}
		for _, w := range c.want {
			if !strings.Contains(err.Error(), w) {
				t.Errorf("%s: error %q does not say %q", c.options, err, w)
			}
		}
	}
}
