package driver

import (
	"testing"

	wire "github.com/docker/go-plugins-helpers/network"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/testutil/netnstest"
)

func TestGatewayDNSClosesOnlyIfPolicyLetsNothingLeave(t *testing.T) {
	t.Parallel()
	p := newPoliced(t, map[string]any{"egress_policy": "none"}, map[string]string{"web": "web"})
	web, host := []string{"web"}, []string{"host"}
	p.matrix(t, web, host, "web host icmp")
	p.set(t, "egress_policy=internet")
	p.matrix(t, web, host, "web host icmp", "web host udp 53")
	p.set(t, "deny * -> any")
	p.matrix(t, web, host, "web host icmp")
}

// The clients use the container's own address, so that no rule for published ports helps.
func TestContainerKeepsDefaultRouteForAdmittedClients(t *testing.T) {
	t.Parallel()
	p := newPoliced(t, map[string]any{
		"policy": "closed", "egress_policy": "none", "allow": "internet -> * tcp 80",
		"com.docker.network.bridge.gateway_mode_ipv4": "nat-unprotected", "com.docker.network.bridge.gateway_mode_ipv6": "nat-unprotected",
	}, nil)
	_, err := p.d.handleCreateEndpoint(t.Context(), plugin.CreateEndpointRequest{NetworkID: net1, EndpointID: ep1,
		Interface: &wire.EndpointInterface{Address: "10.1.0.2/24", AddressIPv6: "fd00:1::2/64"}})
	p.ok("CreateEndpoint", err)
	joined, err := p.d.handleJoin(t.Context(), plugin.JoinRequest{NetworkID: net1, EndpointID: ep1, SandboxKey: sandboxKey})
	p.ok("Join", err)
	if joined.Gateway == "" || joined.GatewayIPv6 == "" {
		t.Fatalf("the container lacks a gateway: %+v", joined)
	}
}

func TestPortsGoToNetworkThatAdmitsClientsInAnyOrderOfJoins(t *testing.T) {
	t.Parallel()
	type place struct{ network, endpoint, subnet, policy string }
	front, back := place{net1, ep1, "10.1.0.", "open"}, place{net2, ep2, "10.2.0.", "closed"}
	binding := map[string]any{"Proto": 6.0, "Port": 80.0, "HostIP": "127.0.0.1", "HostPort": 8080.0, "HostPortEnd": 8080.0}
	ports := map[string]any{plugin.OptionPortMap: []any{binding}}
	for _, order := range [][]place{{front, back}, {back, front}} {
		t.Run(order[0].policy+" first", func(t *testing.T) {
			t.Parallel()
			netnstest.Enter(t)
			h := newHost(t)
			for _, at := range order {
				_, err := h.d.handleCreateNetwork(t.Context(), wire.CreateNetworkRequest{
					NetworkID: at.network, Options: map[string]any{plugin.OptionGeneric: map[string]any{"policy": at.policy, "egress_policy": "none"}},
					IPv4Data: []*wire.IPAMData{{Pool: at.subnet + "0/24", Gateway: at.subnet + "1/24"}},
				})
				h.ok("CreateNetwork", err)
				_, err = h.d.handleCreateEndpoint(t.Context(), plugin.CreateEndpointRequest{
					NetworkID: at.network, EndpointID: at.endpoint, Options: ports, Interface: &wire.EndpointInterface{Address: at.subnet + "2/24"},
				})
				h.ok("CreateEndpoint", err)
				_, err = h.d.handleJoin(t.Context(), plugin.JoinRequest{NetworkID: at.network, EndpointID: at.endpoint, SandboxKey: sandboxKey, Options: ports})
				h.ok("Join", err)
			}
			published := func(at place) []record.PublishedPort {
				return h.d.networks[at.network].endpoints[at.endpoint].rec.Ports
			}
			if got := h.d.networks[net1].endpoints[ep1].rec.Sandbox; got != sandboxKey {
				t.Errorf("the record has the sandbox %q", got)
			}
			if len(published(front)) == 0 || len(published(back)) > 0 {
				t.Errorf("the open network has %v, the closed one %v", published(front), published(back))
			}
		})
	}
}

// An engine before 29 leaves out ports and --dns if the container has joined a network of Docker's first.
func TestContainerThatHasRunIsNotRefusedWhenEngineTellsMore(t *testing.T) {
	t.Parallel()
	p := newPoliced(t, map[string]any{"egress_policy": "none"}, nil)
	ports := map[string]any{plugin.OptionPortMap: []any{map[string]any{"Proto": 6.0, "Port": 80.0, "HostPort": 8080.0, "HostPortEnd": 8080.0}}}
	create := func(endpoint, address string, options map[string]any) error {
		_, err := p.d.handleCreateEndpoint(t.Context(), plugin.CreateEndpointRequest{
			NetworkID: net1, EndpointID: endpoint, Options: options, Interface: &wire.EndpointInterface{Address: address, AddressIPv6: "fd00:1::" + endpoint[:2] + "/64"},
		})
		return err
	}
	if create(ep2, "10.1.0.3/24", ports) == nil {
		t.Fatal("a container without --dns is admitted")
	}
	p.ok("CreateEndpoint", create(ep1, "10.1.0.2/24", nil))
	_, err := p.d.handleJoin(t.Context(), plugin.JoinRequest{NetworkID: net1, EndpointID: ep1, SandboxKey: sandboxKey, Options: ports})
	p.ok("Join", err)
	p.restart()
	p.ok("CreateEndpoint with the ports", create(ep2, "10.1.0.3/24", ports))
}
