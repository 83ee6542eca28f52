package driver

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/weftnet/weft/driver/internal/portmove"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// newPortMoveRig returns a rig whose container is on net1 and net2, and publishes port 8080 on net1.
func newPortMoveRig(t *testing.T, options1, options2 string) *rig {
	t.Helper()
	r := newPortsRig(t, options1)
	r.must("ProgramExternalConnectivity", program(net1, ep1, binding(6, 80, "", 8080, 8080)))
	r.connectNewNetwork(net2, ep2, "10.2.0.", options2)
	r.restart()
	return r
}

func (r *rig) connectNewNetwork(network, endpoint, prefix, options string) {
	r.t.Helper()
	r.must("CreateNetwork", createNetwork(network, prefix+"0/24", options))
	r.must("CreateEndpoint", withDNS(createEndpoint(network, endpoint, prefix+"2/24", "")))
	r.must("Join", joinBody(network, endpoint))
	r.kernel.moveIn(record.HostEnd(endpoint))
}

// finishDisconnect makes the calls that follow Leave in a disconnect.
func (r *rig) finishDisconnect(network, endpoint string) {
	r.t.Helper()
	r.must("EndpointOperInfo", ids(net2, ep2))
	r.must("EndpointOperInfo", ids(net3, ep3))
	r.must("DeleteEndpoint", ids(network, endpoint))
	r.idle()
}

// disconnectWithoutRevoke disconnects net1 as an engine does that no longer knows the container.
func (r *rig) disconnectWithoutRevoke() {
	r.t.Helper()
	r.must("Leave", ids(net1, ep1))
	r.finishDisconnect(net1, ep1)
}

func (r *rig) wantClosedPorts(want ...string) {
	r.t.Helper()
	var got []string
	for _, e := range r.d.statusFromMemory().Endpoints {
		got = append(got, e.ClosedPorts...)
	}
	if !slices.Equal(got, want) {
		r.t.Errorf("closed ports: %q, want %q", got, want)
	}
}

var (
	moved8080  = []string{"tcp 0.0.0.0:8080 to 10.2.0.2:80", "tcp [::]:8080 to 10.2.0.2:80"}
	closed8080 = []string{"0.0.0.0:8080:80/tcp", "[::]:8080:80/tcp"}
)

func TestDisconnectMovesPortsOnlyIfNoClientGainsAccess(t *testing.T) {
	const (
		loopback = `{"com.docker.network.bridge.host_binding_ipv4":"127.0.0.1"}`
		trusted  = `{"com.docker.network.bridge.trusted_host_interfaces":"eth0"}`
	)
	for name, c := range map[string]struct {
		from, to     string
		open, closed []string
	}{
		"plain":              {open: moved8080},
		"to a policy":        {to: `{"policy":"closed"}`, open: moved8080},
		"from egress rules":  {from: `{"deny":"* -> lan"}`, open: moved8080},
		"same trust":         {from: trusted, to: trusted, open: moved8080},
		"from loopback":      {from: loopback, open: []string{"tcp 127.0.0.1:8080 to 10.2.0.2:80"}},
		"to loopback":        {to: loopback, closed: closed8080},
		"from a policy":      {from: `{"policy":"closed"}`, closed: closed8080},
		"from a deny rule":   {from: `{"deny":"internet -> *"}`, closed: closed8080},
		"from no icc":        {from: `{"com.docker.network.bridge.enable_icc":"false"}`, closed: closed8080},
		"from host firewall": {from: `{"host_firewall":"true"}`, closed: closed8080},
		"more trust":         {to: trusted, closed: closed8080},
		"from no NAT":        {from: `{"com.docker.network.bridge.gateway_mode_ipv4":"routed"}`, closed: []string{"80/tcp"}},
		"to no egress":       {to: `{"egress":"none"}`},
		"to no NAT":          {to: `{"com.docker.network.bridge.gateway_mode_ipv4":"routed"}`},
	} {
		t.Run(name, func(t *testing.T) {
			r := newPortMoveRig(t, c.from, c.to)
			r.disconnectWithoutRevoke()
			for range 2 {
				r.wantListening(c.open...)
				r.wantClosedPorts(c.closed...)
				r.restart()
			}
			r.must("Leave", ids(net2, ep2))
			r.wantListening()
			r.wantClosedPorts()
			r.must("DeleteEndpoint", ids(net2, ep2))
		})
	}
}

func TestDisconnectMovesPortsOfWeftPublishToo(t *testing.T) {
	r := newPortMoveRig(t, "", "")
	r.must(addPorts, "127.0.0.1:5300:53/udp")
	r.disconnectWithoutRevoke()
	r.wantListening(moved8080[0], moved8080[1], "udp 127.0.0.1:5300 to 10.2.0.2:53")
}

// The engine's option NoProxy6To4, like a routed IPv6 subnet, leaves a port of `weft publish` closed over IPv6.
func TestAddedPortDoesNotMoveToFurtherIPFamily(t *testing.T) {
	e := record.Endpoint{Added: []record.Mapping{{Proto: datapath.TCP, HostPort: 8081, Port: 80}}}
	var n record.Network
	n.Options.ICC = true
	var ports []record.PublishedPort
	for _, host := range []string{"0.0.0.0:8081", "[::]:8081"} {
		if portmove.Check(ports, n, n, e) == nil {
			t.Errorf("the port may move although %s was closed", host)
		}
		ports = append(ports, record.PublishedPort{
			Proto: datapath.TCP, Host: netip.MustParseAddrPort(host), Container: netip.MustParseAddrPort("10.1.0.2:80"), Added: true,
		})
	}
	if err := portmove.Check(ports, n, n, e); err != nil {
		t.Error(err)
	}
}

// A network without a default route publishes ports by itself, from the port map of its Join.
func TestDisconnectMovesNoPortsToNetworkWithoutDefaultRoute(t *testing.T) {
	r := newPortsRig(t, `{"policy":"closed"}`)
	r.must("ProgramExternalConnectivity", program(net1, ep1, binding(6, 80, "", 8080, 8080)))
	r.connectNewNetwork(net2, ep2, "10.2.0.", `{"egress_allow":"pypi.org"}`)
	r.d.networks[net2].endpoints[ep2].handover.portMap = portmove.Map(r.d.networks[net1].endpoints[ep1].rec.Ports...)
	r.disconnectWithoutRevoke()
	r.must("EndpointOperInfo", ids(net2, ep2))
	r.wantListening()
	r.wantClosedPorts(closed8080...)
}

func TestDisconnectMovesNoPortsUntilDefaultRouteIsKnown(t *testing.T) {
	r := newPortMoveRig(t, "", "")
	r.connectNewNetwork(net3, ep3, "10.3.0.", "")
	r.disconnectWithoutRevoke()
	r.wantListening()
	r.wantClosedPorts(closed8080...)
	r.must("ProgramExternalConnectivity", program(net3, ep3, binding(6, 80, "", 8080, 8080)))
	r.wantClosedPorts()
}

func TestDisconnectMovesPortsThroughEndpointThatEngineKnows(t *testing.T) {
	r := newPortMoveRig(t, "", "")
	r.connectNewNetwork(net3, ep3, "10.3.0.", "")
	r.must("Leave", ids(net1, ep1))
	r.must("ProgramExternalConnectivity", program(net3, ep3, binding(6, 80, "", 8080, 8080)))
	r.finishDisconnect(net1, ep1)
	r.wantClosedPorts()
	r.must("RevokeExternalConnectivity", ids(net3, ep3))
	r.must("Leave", ids(net3, ep3))
	r.finishDisconnect(net3, ep3)
	r.wantListening(moved8080...)
}

func TestDisconnectLeavesPortsToDockersBridge(t *testing.T) {
	for _, options := range []string{"", `{"policy":"closed"}`} {
		r := newPortMoveRig(t, options, "")
		r.must("Leave", ids(net1, ep1))
		r.wantListening()
		r.kernel.taken[port8080] = true
		r.finishDisconnect(net1, ep1)
		r.wantListening()
		r.wantClosedPorts()
	}
}

func TestDisconnectMovesNoPortsThatEngineRevoked(t *testing.T) {
	r := newPortMoveRig(t, "", "")
	r.must("RevokeExternalConnectivity", ids(net1, ep1))
	r.must("Leave", ids(net1, ep1))
	r.finishDisconnect(net1, ep1)
	r.wantListening()
	r.wantClosedPorts()
}

func TestStartDeletesClosedPortsOfUnknownEndpoint(t *testing.T) {
	r := newPortsRig(t, "")
	if err := r.eps.Set(t.Context(), closedPortsPrefix+net1+"/"+ep2, []byte(`{"Version":1,"Ports":["8080:80"]}`)); err != nil {
		t.Fatal(err)
	}
	r.restart()
	r.synced()
}
