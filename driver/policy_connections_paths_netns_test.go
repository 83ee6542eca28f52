package driver

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"

	wire "github.com/docker/go-plugins-helpers/network"
	"github.com/google/go-cmp/cmp"

	"github.com/weftnet/weft/driver/policy/connections"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// listOf returns the recorded connections of a network.
func (h *machine) listOf(id string) []connections.Connection {
	h.t.Helper()
	list, err := h.d.recorder.Connections(h.t.Context())
	if err != nil {
		h.t.Fatal(err)
	}
	return list[slices.IndexFunc(list, func(n connections.Network) bool { return n.ID == id })].Connections
}

// wantListed checks a network's list. A line has the groups or the zone of both ends, as in "web -> lan tcp 80 true".
func (h *machine) wantListed(id string, want ...string) {
	h.t.Helper()
	var got []string
	for _, c := range h.listOf(id) {
		from, to := c.From.Zone()+strings.Join(c.From.Groups, ","), c.To.Zone()+strings.Join(c.To.Groups, ",")
		got = append(got, fmt.Sprint(from, " -> ", to, " ", c.Service(), " ", c.Allowed))
	}
	slices.Sort(got)
	if diff := cmp.Diff(slices.Sorted(slices.Values(want)), slices.Compact(got)); diff != "" {
		h.t.Errorf("the traffic (-) and the list (+):\n%s", diff)
	}
}

// wantReach checks whether a server answers, by IPv4 and by IPv6.
func (s testPeer) wantReach(t *testing.T, server testPeer, proto, port string, want bool) {
	t.Helper()
	for _, address := range []string{server.v4, server.v6} {
		if got := s.reaches(t, proto, net.JoinHostPort(address, port), want); got != want {
			t.Errorf("%s reaches %s, %s %s: %t", s.name, address, proto, port, got)
		}
	}
}

// newExistingBridgeHost returns a host whose bridge br0 leads to the device lan.
func newExistingBridgeHost(t *testing.T) (h *machine, lan testPeer) {
	t.Helper()
	lan = testPeer{"lan", netnstest.New(t), "10.1.0.9", "fd00:7::9"}
	netnstest.Enter(t).Exec("sh", "-ec", `ip link set lo up; ip link add br0 up address 02:00:00:00:00:01 type bridge
		ip addr add 10.1.0.1/24 dev br0; ip link add lan0 up master br0 type veth peer name lan1`)
	lan.ns.Take("lan1", "eth0", netip.MustParsePrefix(lan.v4+"/24"), netip.MustParsePrefix(lan.v6+"/64"))
	lan.listen(t)
	return newHost(t), lan
}

// runOnExistingBridge creates a network on br0, with one container at 10.1.0.NUMBER. The container's IPv6 address is
// the one that it would derive from a router's advertisement.
func (h *machine) runOnExistingBridge(t *testing.T, id string, options map[string]any, group string, number int) testPeer {
	t.Helper()
	options["bridge"], options["probe"] = "br0", "false"
	_, err := h.d.handleCreateNetwork(t.Context(), wire.CreateNetworkRequest{
		NetworkID: id, Options: map[string]any{plugin.OptionGeneric: options},
		IPv4Data: []*wire.IPAMData{{Pool: "10.1.0.0/24"}}, IPv6Data: []*wire.IPAMData{{Pool: "fd00:1::/64"}},
	})
	h.ok("CreateNetwork", err)
	s := testPeer{group, netnstest.New(t), fmt.Sprint("10.1.0.", number), fmt.Sprint("fd00:7::42:aff:fe01:", number)}
	ep := strings.Repeat(fmt.Sprint("e", number), 32)
	_, err = h.d.handleCreateEndpoint(t.Context(), plugin.CreateEndpointRequest{
		NetworkID: id, EndpointID: ep, Options: map[string]any{"mac": fmt.Sprint("02:42:0a:01:00:0", number), "group": group},
		Interface: &wire.EndpointInterface{Address: s.v4 + "/24", AddressIPv6: fmt.Sprintf("fd00:1::%d/64", number)},
	})
	h.ok("CreateEndpoint", err)
	joined, err := h.d.handleJoin(t.Context(), plugin.JoinRequest{NetworkID: id, EndpointID: ep, SandboxKey: sandboxKey + ep})
	h.ok("Join", err)
	s.ns.Take(joined.InterfaceName.SrcName, "eth0", netip.MustParsePrefix(s.v4+"/24"), netip.MustParsePrefix(s.v6+"/64"))
	s.listen(t)
	return s
}

func TestExistingBridgeRecordsConnectionsWithTheLAN(t *testing.T) {
	t.Parallel()
	h, lan := newExistingBridgeHost(t)
	web := h.runOnExistingBridge(t, net1, map[string]any{"policy": "closed", "allow": "lan -> web tcp 80; web -> lan udp 53"}, "web", 2)
	lan.wantReach(t, web, "tcp", "80", true)
	lan.wantReach(t, web, "udp", "54", false)
	web.wantReach(t, lan, "udp", "53", true)
	web.wantReach(t, lan, "tcp", "81", false)
	h.wantListed(net1, "lan -> web tcp 80 true", "lan -> web udp 54 false", "web -> lan udp 53 true", "web -> lan tcp 81 false")
	if list := h.listOf(net1); len(list) != 8 {
		t.Errorf("want four connections for each IP family: %+v", list)
	}
}

// A bridge sends a frame for an unknown MAC address to all its ports.
func TestFloodedFramesOfOtherDevicesAreNotListed(t *testing.T) {
	t.Parallel()
	h, lan := newExistingBridgeHost(t)
	web := h.runOnExistingBridge(t, net1, map[string]any{"policy": "closed", "allow": "lan -> web tcp 80"}, "web", 2)
	lan.wantReach(t, web, "tcp", "80", true)
	lan.ns.Exec("ip", "neigh", "add", "10.1.0.77", "dev", "eth0", "lladdr", "02:00:00:00:00:77")
	lan.reaches(t, "tcp", "10.1.0.77:22", false)
	h.wantListed(net1, "lan -> web tcp 80 true")
}

// The firewall records a frame between two containers only for its sender.
func TestNetworksOnOneBridgeBothListTheirConnection(t *testing.T) {
	t.Parallel()
	h, _ := newExistingBridgeHost(t)
	web := h.runOnExistingBridge(t, net1, map[string]any{"policy": "closed", "allow": "lan -> web tcp 80"}, "web", 2)
	guest := h.runOnExistingBridge(t, net2, map[string]any{}, "guest", 3)
	h.ok("Record", h.d.recorder.Record(t.Context(), net2, connections.MaxDuration))
	guest.wantReach(t, web, "tcp", "80", true)
	guest.wantReach(t, web, "tcp", "81", false)
	h.wantListed(net1, "lan -> web tcp 80 true", "lan -> web tcp 81 false")
	h.wantListed(net2, "guest -> lan tcp 80 true", "guest -> lan tcp 81 true")
}

func TestConnectionBetweenContainersCountsOnceAlsoWithBridgeNetfilter(t *testing.T) {
	t.Parallel()
	withAndWithoutBridgeNetfilter(t, map[string]any{"policy": "closed", "allow": "web -> app"}, func(h bridgesHost) {
		const datagrams = 5
		web := h.run(3, serverBridge, "web")
		for range datagrams {
			var c net.Conn
			var err error
			web.ns.Do(func() { c, err = net.Dial("udp", "10.1.0.2:80") })
			if err != nil || !echoes(c, waittest.Timeout) {
				h.t.Fatal("no reply:", err)
			}
			_ = c.Close()
		}
		if list := h.listOf(net1); len(list) != 1 || list[0].Count != datagrams {
			h.t.Errorf("got %+v", list)
		}
	})
}

func TestEachNetworkGivesItsOwnVerdictOnAPublishedPort(t *testing.T) {
	t.Parallel()
	withAndWithoutBridgeNetfilter(t, map[string]any{"policy": "closed", "allow": "10.3.0.3,fd00:3::3 -> app"}, func(h bridgesHost) {
		web, guest := h.run(3, otherBridge, "web"), h.run(4, otherBridge, "guest")
		h.publish()
		h.ok("Record", h.d.recorder.Record(h.t.Context(), net3, connections.MaxDuration))
		h.wantSource("an allowed client", web, bridgeAddrs(otherBridge, 3))
		h.wantSource("a refused client", guest, noSource)
		h.wantListed(net3, "web -> lan tcp 80 true", "web -> lan udp 80 true", "guest -> lan tcp 80 true", "guest -> lan udp 80 true")
		h.wantListed(net1, "lan -> app tcp 80 true", "lan -> app udp 80 true", "lan -> app tcp 80 false", "lan -> app udp 80 false")
		for _, c := range h.listOf(net1) {
			if c.Allowed != (c.From.Endpoint == web.endpointID(otherBridge)) {
				h.t.Errorf("got %+v", c)
			}
		}
	})
}

// Such a connection must be allowed twice: as one that leaves the network, and as one between its containers.
func TestConnectionToPortThatNeighborPublishesElsewhereHasBothVerdicts(t *testing.T) {
	t.Parallel()
	withAndWithoutBridgeNetfilter(t, nil, func(h bridgesHost) {
		web, guest := h.run(3, sharedBridge, "web"), h.run(4, sharedBridge, "guest")
		h.publish()
		h.connect(h.server, sharedBridge, "api")
		h.setPolicy(sharedBridge, "deny guest -> api")
		h.wantSource("an allowed client", web, serverGateway)
		h.wantSource("a refused client", guest, noSource)
		h.wantListed(net2,
			"web -> lan tcp 80 true", "web -> lan udp 80 true", "guest -> lan tcp 80 true", "guest -> lan udp 80 true",
			"web -> api tcp 80 true", "web -> api udp 80 true", "guest -> api tcp 80 false", "guest -> api udp 80 false")
	})
}

func TestRoutedNetworkRecordsClientsOfOtherHosts(t *testing.T) {
	t.Parallel()
	h := newRoutedHost(t)
	h.ok("a policy", h.d.setPolicyLocked(t.Context(), h.d.networks[net1], record.PolicyChange{Policy: aPolicy(t, "policy=closed\nallow 10.1.0.100,fd00:1::100 -> * udp 80\n"), Set: 1}, NetworkDescription{}))
	want := map[string]bool{"10.1.0.100": true, "fd00:1::100": true, "10.1.0.101": false, "fd00:1::101": false}
	for client, allowed := range want {
		if got := h.arrives(h.uplink, client, allowed); got != allowed {
			t.Errorf("a datagram from %s arrives: %t", client, got)
		}
	}
	got := map[string]bool{}
	for _, c := range h.listOf(net1) {
		got[c.From.Address.String()] = c.Allowed
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the traffic (-) and the list (+):\n%s", diff)
	}
}

func TestOverlappingNetworksListOnlyTheirOwnConnections(t *testing.T) {
	t.Parallel()
	netnstest.Enter(t)
	h := newHost(t)
	first, second := h.addOverlapping(t, 1, "web -> db tcp 80").all, h.addOverlapping(t, 2, "web -> db udp 53").all
	first["web"].wantReach(t, first["db"], "tcp", "80", true)
	second["web"].wantReach(t, second["db"], "tcp", "80", false)
	second["web"].wantReach(t, second["db"], "udp", "53", true)
	h.wantListed(strings.Repeat("1", 64), "web -> db tcp 80 true")
	h.wantListed(strings.Repeat("2", 64), "web -> db tcp 80 false", "web -> db udp 53 true")
}

func TestNetworkWithEgressAllowListsOnlyWhatBypassesTheProxy(t *testing.T) {
	t.Parallel()
	p := newPoliced(t, map[string]any{"policy": "closed", "egress_allow": "a.example,192.168.9.0/24,fd00:9::/64"}, map[string]string{"web": "web"})
	web := p.all["web"]
	web.wantReach(t, p.all["lan"], "tcp", "80", true)
	for _, server := range []string{"internet", "host"} {
		web.wantReach(t, p.all[server], "tcp", "81", false)
		web.wantReach(t, p.all[server], "udp", "54", false)
	}
	p.wantListed(net1, "web -> lan tcp 80 true")
}

func TestRecordingGoesOnAfterTheFirewallWasFlushed(t *testing.T) {
	t.Parallel()
	p := newPoliced(t, map[string]any{"fastpath": "true"}, map[string]string{"api": "api", "web": "web"})
	p.ok("Record", p.d.recorder.Record(t.Context(), net1, connections.MaxDuration))
	p.all["web"].wantReach(t, p.all["api"], "tcp", "80", true)
	p.wantListed(net1, "web -> api tcp 80 true")

	p.all["host"].ns.Exec("nft", "flush", "ruleset")
	_, err := p.d.Reconcile(t.Context())
	p.ok("repair", err)
	p.all["web"].wantReach(t, p.all["api"], "tcp", "81", true)
	p.wantListed(net1, "web -> api tcp 80 true", "web -> api tcp 81 true")
}
