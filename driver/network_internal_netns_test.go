package driver

import (
	"net"
	"net/netip"
	"testing"

	wire "github.com/docker/go-plugins-helpers/network"

	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/tiertest"
)

// TestInternalLANContainerCannotRouteThroughHost checks that a container of an internal LAN network with host_access
// and the host reach each other. But through the host, the container reaches neither published ports nor other
// networks, whatever routes it adds. Like TestBridgeLifeCycleSurvivesRestartsOnRealKernel, it does not run in parallel.
func TestInternalLANContainerCannotRouteThroughHost(t *testing.T) {
	tiertest.OnlyAll(t, "takes seconds")
	for _, internal := range []bool{false, true} {
		name := "open"
		if internal {
			name = "internal"
		}
		t.Run(name, func(t *testing.T) {
			internalLAN(t, internal)
		})
	}
}

func internalLAN(t *testing.T, internal bool) {
	t.Helper()
	host := netnstest.Enter(t)
	inside, other, beyond := netnstest.New(t), netnstest.New(t), netnstest.New(t)
	runIP(t, "link", "set", "lo", "up")
	runIP(t, "link", "add", "lan0", "type", "veth", "peer", "name", "lan1")
	runIP(t, "addr", "add", "10.9.0.10/24", "dev", "lan0")
	runIP(t, "addr", "add", "fd00:9::10/64", "dev", "lan0", "nodad")
	runIP(t, "link", "set", "lan0", "up")
	runIP(t, "link", "set", "lan1", "up")
	// The container that must stay unreachable is on one of the engine's bridges, not on one of weft's.
	runIP(t, "link", "add", "docker0", "type", "bridge")
	runIP(t, "addr", "add", "10.8.0.1/24", "dev", "docker0")
	runIP(t, "addr", "add", "fd00:8::1/64", "dev", "docker0", "nodad")
	// While docker0's link-local address is tentative, the host finds no neighbor for packets that it forwards.
	host.Exec("sysctl", "-w", "net.ipv6.conf.docker0.accept_dad=0")
	runIP(t, "link", "set", "docker0", "up")
	runIP(t, "link", "add", "port0", "type", "veth", "peer", "name", "port1")
	runIP(t, "link", "set", "port0", "master", "docker0", "up")
	beyond.Take("port1", "eth0", netip.MustParsePrefix("10.8.0.2/24"), netip.MustParsePrefix("fd00:8::2/64"))
	beyond.Gateway(netip.MustParseAddr("10.8.0.1"))
	beyond.Gateway(netip.MustParseAddr("fd00:8::1"))

	h, ctx := newHost(t), t.Context()
	for _, c := range []wire.CreateNetworkRequest{
		{NetworkID: net1, Options: map[string]any{"com.docker.network.generic": map[string]any{}},
			IPv4Data: []*wire.IPAMData{{Pool: "10.1.0.0/24", Gateway: "10.1.0.1/24"}},
			IPv6Data: []*wire.IPAMData{{Pool: "fd00:1::/64", Gateway: "fd00:1::1/64"}}},
		{NetworkID: net2, Options: map[string]any{
			"com.docker.network.internal": internal,
			"com.docker.network.generic":  map[string]any{"mode": "macvlan", "parent": "lan0", "probe": "false", "host_access": "true"},
		},
			IPv4Data: []*wire.IPAMData{{Pool: "10.9.0.0/24"}}, IPv6Data: []*wire.IPAMData{{Pool: "fd00:9::/64"}}},
	} {
		_, err := h.d.handleCreateNetwork(ctx, c)
		h.ok("CreateNetwork", err)
	}
	join := func(ns *netnstest.NS, network, ep, v4, v6 string) {
		t.Helper()
		_, err := h.d.handleCreateEndpoint(ctx, plugin.CreateEndpointRequest{
			NetworkID: network, EndpointID: ep, Interface: &wire.EndpointInterface{Address: v4, AddressIPv6: v6},
		})
		h.ok("CreateEndpoint", err)
		joined, err := h.d.handleJoin(ctx, plugin.JoinRequest{NetworkID: network, EndpointID: ep, SandboxKey: sandboxKey + ep})
		h.ok("Join", err)
		ns.Take(joined.InterfaceName.SrcName, "eth0", netip.MustParsePrefix(v4), netip.MustParsePrefix(v6))
	}
	join(other, net1, ep1, "10.1.0.2/24", "fd00:1::2/64")
	other.Gateway(netip.MustParseAddr("10.1.0.1"))
	other.Gateway(netip.MustParseAddr("fd00:1::1"))
	_, err := h.d.handleProgram(ctx, plugin.ProgramExternalRequest{NetworkID: net1, EndpointID: ep1, Options: realPorts})
	h.ok("Program", err)
	join(inside, net2, ep2, "10.9.0.20/24", "fd00:9::20/64")
	rec := h.d.networks[net2].rec
	for hop, at := range map[netip.Addr]string{rec.Hop4: "10.9.0.10/32", rec.Hop6: "fd00:9::10/128"} {
		inside.Exec("ip", "route", "add", netip.PrefixFrom(hop, hop.BitLen()).String(), "dev", "eth0")
		inside.Exec("ip", "route", "add", at, "via", hop.String())
		inside.Gateway(hop)
	}

	// listen accepts connections in a namespace until the test ends. A nil namespace means the host.
	listen := func(ns *netnstest.NS, at string) {
		t.Helper()
		var l net.Listener
		var err error
		do := func() { l, err = (&net.ListenConfig{}).Listen(ctx, "tcp", at) }
		if ns == nil {
			do()
		} else {
			ns.Do(do)
		}
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = l.Close() })
		go func() {
			for {
				c, err := l.Accept()
				if err != nil {
					return
				}
				_ = c.Close()
			}
		}()
	}
	listen(nil, "[::]:22")
	for _, ns := range []*netnstest.NS{inside, other, beyond} {
		listen(ns, "[::]:80")
	}
	check := func(when string) {
		t.Helper()
		// These connections also make the host learn the container's neighbor entry.
		wantReached(t, when+", to the host", true, connection{inside, "10.9.0.10:22"}, connection{inside, "[fd00:9::10]:22"})
		wantReached(t, when+", from the host", true, connection{host, "10.9.0.20:80"}, connection{host, "[fd00:9::20]:80"})
		var through []connection
		for _, at := range []string{
			"10.9.0.10:8080", "[fd00:9::10]:8080", "10.1.0.1:8080", "[fd00:1::1]:8080", // These addresses lead to the published port.
			netip.AddrPortFrom(rec.Hop4, 8080).String(), netip.AddrPortFrom(rec.Hop6, 8080).String(),
			"10.8.0.2:80", "[fd00:8::2]:80", // These addresses need forwarding by the host.
		} {
			through = append(through, connection{inside, at})
		}
		through = append(through, connection{beyond, "10.9.0.20:80"}, connection{beyond, "[fd00:9::20]:80"})
		wantReached(t, when+", through the host", !internal, through...)
	}
	check("joined")
	h.restart()
	h.idle("restart")
	check("restart")
}
