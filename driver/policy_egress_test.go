package driver

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/record"
)

// fakeEgress is a fake egress server on a host where engines before 28 bypass weft for DNS queries.
type fakeEgress struct {
	open         []string
	disconnected []netip.Addr
}

func (g *fakeEgress) CheckEngineDNS(string) error          { return errors.New("asked past weft") }
func (g *fakeEgress) Open(_ record.Network, bridge string) { g.open = append(g.open, bridge) }
func (g *fakeEgress) Close(string)                         { g.open = nil }
func (g *fakeEgress) Disconnect(_ string, a netip.Addr)    { g.disconnected = append(g.disconnected, a) }

// TestEgressAllowIsRefusedIfEngineDNSBypassesIt checks that egress_allow is rejected only with engines whose DNS
// queries would bypass weft. Networks without the option are accepted.
func TestEgressAllowIsRefusedIfEngineDNSBypassesIt(t *testing.T) {
	g := &fakeEgress{}
	r := newRigWith(t, func(c *testConfig) { c.Egress = g })
	create := func(options string) string {
		return fmt.Sprintf(`{"NetworkID":%q,"Options":{%s},"IPv4Data":[{"Pool":"10.5.0.0/24","Gateway":"10.5.0.1/24"}],"IPv6Data":[]}`, net1, options)
	}
	const allow, modern = `"com.docker.network.generic":{"egress_allow":"a.example"}`, `"com.docker.network.enable_ipv4":true`
	r.refused("CreateNetwork", create(allow), "asked past weft")
	for options, want := range map[string][]string{``: nil, allow + "," + modern: {"wfb" + net1[:12]}} {
		r.must("CreateNetwork", create(options))
		if !slices.Equal(g.open, want) {
			t.Errorf("%s: answers on %s, want %s", options, g.open, want)
		}
		r.must("DeleteNetwork", fmt.Sprintf(`{"NetworkID":%q}`, net1))
	}
}

const egressAllow = `{"egress_allow":"api.github.com,10.7.0.0/16,192.168.1.5:11434,10.1.0.0/16"}`

func joinPorts(network, endpoint string) string {
	return strings.Replace(joinBody(network, endpoint), `"com.docker.network.portmap":[]`,
		`"com.docker.network.portmap":[`+binding(6, 80, "", 8080, 8080)+`]`, 1)
}

// The engine refuses to connect a container to a network whose subnet is inside one of the container's routes. And if
// the container had a default route, the engine would query the host's DNS servers directly. So the routes for
// egress_allow must leave out the subnets of other networks.
func TestEgressAllowRoutesSpareOtherNetworksSubnets(t *testing.T) {
	r := newRig(t)
	r.must("CreateNetwork", createDual(egressAllow))
	r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", "fd00:1::2/64"))
	var answer struct {
		Gateway, GatewayIPv6 string
		StaticRoutes         []struct{ Destination, NextHop string }
	}
	if err := json.Unmarshal([]byte(r.must("Join", joinBody(net1, ep1))), &answer); err != nil {
		t.Fatal(err)
	}
	if answer.Gateway+answer.GatewayIPv6 != "" {
		t.Errorf("default routes: %+v", answer)
	}
	leads := func(to netip.Prefix) (via string) {
		for _, route := range answer.StaticRoutes {
			if d := netip.MustParsePrefix(route.Destination); d.Overlaps(to) {
				via = route.NextHop
			}
			if strings.HasSuffix(route.Destination, "/0") {
				t.Errorf("a default route: %+v", route)
			}
		}
		return via
	}
	for to, want := range map[string]string{
		"1.1.1.1/32": "10.1.0.1", "169.254.169.254/32": "10.1.0.1", "224.0.0.251/32": "10.1.0.1", "2606:4700::1111/128": "fd00:1::1",
		"10.7.3.0/24": "10.1.0.1", "192.168.1.5/32": "10.1.0.1", "10.1.9.0/24": "10.1.0.1", // egress_allow lists these destinations.
		"10.1.0.0/24": "", "fd00:1::/64": "", // The network's own subnets need no route.
		"10.2.0.0/24": "", "172.16.1.0/24": "", "192.168.2.0/24": "", "fd00:2::/64": "", // The subnets of other networks must get no route.
	} {
		if got := leads(netip.MustParsePrefix(to)); got != want {
			t.Errorf("%s: via %q, want %q", to, got, want)
		}
	}
	r.idle()
}

// The engine sends a container's published ports to each of the container's networks.
func TestEgressAllowLeavesPortsToDefaultRouteNetwork(t *testing.T) {
	for _, first := range []string{net1, net2} {
		r := newRig(t)
		r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", egressAllow))
		r.must("CreateNetwork", createNetwork(net2, "10.2.0.0/24", ""))
		connect := func(network string) {
			ep, addr := ep1, "10.1.0.2"
			if network == net2 {
				ep, addr = ep2, "10.2.0.2"
			}
			r.must("CreateEndpoint", createEndpoint(network, ep, addr+"/24", ""))
			r.must("Join", joinPorts(network, ep))
			r.kernel.moveIn("wfv" + ep[:12])
			if network == net2 {
				r.must("ProgramExternalConnectivity", program(net2, ep2, binding(6, 80, "", 8080, 8080)))
			}
		}
		connect(first)
		if first == net1 {
			r.wantListening("tcp 0.0.0.0:8080 to 10.1.0.2:80", "tcp [::]:8080 to 10.1.0.2:80")
		}
		connect(map[string]string{net1: net2, net2: net1}[first])
		r.wantListening("tcp 0.0.0.0:8080 to 10.2.0.2:80", "tcp [::]:8080 to 10.2.0.2:80")
		r.idle()
		r.restart()
		r.wantListening("tcp 0.0.0.0:8080 to 10.2.0.2:80", "tcp [::]:8080 to 10.2.0.2:80")
		r.idle()
	}
}

// Engines before 29 also call an internal network to publish a container's ports, which it cannot do.
func TestEgressAllowKeepsPortsBesideInternalNetwork(t *testing.T) {
	r := newRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", egressAllow))
	r.must("CreateNetwork", strings.Replace(createNetwork(net2, "10.2.0.0/24", ""), `"Options":{`, `"Options":{"com.docker.network.internal":true,`, 1))
	r.must("CreateEndpoint", createEndpoint(net1, ep1, "10.1.0.2/24", ""))
	r.must("Join", joinPorts(net1, ep1))
	r.must("CreateEndpoint", createEndpoint(net2, ep2, "10.2.0.2/24", ""))
	r.must("Join", joinPorts(net2, ep2))
	r.must("ProgramExternalConnectivity", program(net2, ep2, binding(6, 80, "", 8080, 8080)))
	r.wantListening("tcp 0.0.0.0:8080 to 10.1.0.2:80", "tcp [::]:8080 to 10.1.0.2:80")
}

func TestEgressAllowKeepsPortsIfOtherNetworkFails(t *testing.T) {
	for k, hit := 1, "first"; hit != ""; k++ {
		r := newRig(t)
		r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", egressAllow))
		r.must("CreateNetwork", createNetwork(net2, "10.2.0.0/24", ""))
		for network, ep := range map[string]string{net1: ep1, net2: ep2} {
			r.must("CreateEndpoint", createEndpoint(network, ep, map[string]string{net1: "10.1.0.2/24", net2: "10.2.0.2/24"}[network], ""))
			r.must("Join", joinPorts(network, ep))
			r.kernel.moveIn("wfv" + ep[:12])
		}
		r.faults.arm(k, false)
		_, err := r.call("ProgramExternalConnectivity", program(net2, ep2, binding(6, 80, "", 8080, 8080)))
		hit = r.faults.hit
		r.faults.disarm()
		if err == nil {
			continue
		}
		r.must("Leave", ids(net2, ep2))
		r.must("DeleteEndpoint", ids(net2, ep2))
		r.reconcile()
		t.Log(hit)
		r.wantListening("tcp 0.0.0.0:8080 to 10.1.0.2:80", "tcp [::]:8080 to 10.1.0.2:80")
	}
}

func TestReusedAddressKeepsNeitherGroupsNorEgressConnections(t *testing.T) {
	g := &fakeEgress{}
	r := newRigWith(t, func(c *testConfig) { c.Egress = g })
	address := netip.MustParseAddr("10.1.0.2")
	wantGroups := func(when string, want ...string) {
		t.Helper()
		if got := r.d.GroupsAt(net1, address); !slices.Equal(got, want) {
			t.Errorf("%s, the address has the groups %v, want %v", when, got, want)
		}
	}
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"egress_allow":"app -> pay.example"}`))
	r.must("CreateEndpoint", inGroups(ep1, "10.1.0.2/24", "app"))
	r.must("Join", joinBody(net1, ep1))
	r.kernel.moveIn("wfv" + ep1[:12])
	r.restart()
	wantGroups("after a restart of the plugin", "app")
	if got := r.d.lookup(net1).rec.Options.EgressAllow.String(); got != "app -> pay.example" {
		t.Errorf("the stored list is %q", got)
	}
	r.must("Leave", ids(net1, ep1))
	wantGroups("after Leave")
	r.must("DeleteEndpoint", ids(net1, ep1))

	g.disconnected = nil
	r.must("CreateEndpoint", createEndpoint(net1, ep2, "10.1.0.2/24", ""))
	wantGroups("with the next container")
	if !slices.Equal(g.disconnected, []netip.Addr{address}) {
		t.Errorf("the connections of %v were closed", g.disconnected)
	}
}
