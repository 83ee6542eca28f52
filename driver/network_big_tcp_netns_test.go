package driver

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	wire "github.com/docker/go-plugins-helpers/network"

	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// newBridgeHost returns a machine with one dual-stack bridge network; host is the test's namespace. As under the engine,
// its firewall drops forwarded packets by default. netfilter is "1" if frames on bridges pass that firewall, else "0".
func newBridgeHost(t *testing.T, host *netnstest.NS, netfilter string, options map[string]any) *machine {
	t.Helper()
	runIP(t, "link", "set", "lo", "up")
	for _, program := range []string{"iptables", "ip6tables"} {
		host.Exec(program, "-P", "FORWARD", "DROP")
	}
	netnstest.FilterBridges(t, netfilter == "1")
	h := newHost(t)
	_, err := h.d.handleCreateNetwork(t.Context(), wire.CreateNetworkRequest{
		NetworkID: net1, Options: map[string]any{"com.docker.network.generic": options},
		IPv4Data: []*wire.IPAMData{{Pool: "10.1.0.0/24", Gateway: "10.1.0.1/24"}},
		IPv6Data: []*wire.IPAMData{{Pool: "fd00:1::/64", Gateway: "fd00:1::1/64"}},
	})
	h.ok("CreateNetwork", err)
	return h
}

// startContainer starts a container on the network of newBridgeHost. Its addresses end in n.
func (h *machine) startContainer(endpoint string, n int, options map[string]any) testPeer {
	h.t.Helper()
	c := testPeer{ns: netnstest.New(h.t), v4: fmt.Sprint("10.1.0.", n), v6: fmt.Sprint("fd00:1::", n)}
	_, err := h.d.handleCreateEndpoint(h.t.Context(), plugin.CreateEndpointRequest{NetworkID: net1, EndpointID: endpoint, Options: options,
		Interface: &wire.EndpointInterface{Address: c.v4 + "/24", AddressIPv6: c.v6 + "/64"}})
	h.ok("CreateEndpoint", err)
	joined, err := h.d.handleJoin(h.t.Context(), plugin.JoinRequest{NetworkID: net1, EndpointID: endpoint, SandboxKey: sandboxKey + endpoint})
	h.ok("Join", err)
	c.ns.Take(joined.InterfaceName.SrcName, "eth0", netip.MustParsePrefix(c.v4+"/24"), netip.MustParsePrefix(c.v6+"/64"))
	return c
}

// sendBulk sends 4 MiB by TCP to an address of the receiver, and checks that they arrive unchanged.
func sendBulk(t *testing.T, from, to *netnstest.NS, addr string) {
	t.Helper()
	var listener net.Listener
	var client net.Conn
	var err error
	to.Do(func() { listener, err = new(net.ListenConfig).Listen(t.Context(), "tcp", net.JoinHostPort(addr, "0")) })
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = listener.Close() }()
	dialer := net.Dialer{Timeout: waittest.Timeout}
	from.Do(func() { client, err = dialer.DialContext(t.Context(), "tcp", listener.Addr().String()) })
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = client.Close() }()
	server, err := listener.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = server.Close() }()
	sent := bytes.Repeat([]byte("0123456789abcdef"), 4<<20/16)
	go func() { _, _ = client.Write(sent) }() // If the write fails, so does the read.
	_ = server.SetDeadline(time.Now().Add(waittest.Timeout))
	received := make([]byte, len(sent))
	if _, err := io.ReadFull(server, received); err != nil {
		t.Fatalf("receive at %s: %v", addr, err)
	}
	if !bytes.Equal(received, sent) {
		t.Fatalf("the data that %s received is damaged", addr)
	}
}

// wantBigTCP checks that bulk TCP reaches an address, and that packets of more than 64 KiB arrive whole if the kernel
// has BIG TCP. Delivery alone would prove little, because TCP retransmits dropped packets as smaller ones.
func wantBigTCP(t *testing.T, from, to *netnstest.NS, addr string) {
	t.Helper()
	to.Exec("nft", "add table inet big; add chain inet big input { type filter hook input priority 1000; }; "+
		"flush chain inet big input; add rule inet big input meta length > 70000 counter")
	want := netnstest.HasBigTCP(t)
	waittest.For(t, "packets of the expected size at "+addr, func() error {
		sendBulk(t, from, to, addr)
		arrived := !strings.Contains(to.Exec("nft", "list", "table", "inet", "big"), "counter packets 0 ")
		if arrived != want {
			return fmt.Errorf("packets of more than 64 KiB arrived: %t", arrived)
		}
		return nil
	})
}

// TestBigTCPPassesFirewallOfInternalNetwork sends packets whose IP header has the length 0 through anti-spoofing,
// policies, bridge netfilter and connection tracking, to a container and to the host.
func TestBigTCPPassesFirewallOfInternalNetwork(t *testing.T) {
	t.Parallel()
	for name, options := range map[string]map[string]any{
		"no policy": {"com.docker.network.internal": "true"},
		"policy":    {"com.docker.network.internal": "true", "policy": "closed", "allow": "web -> db tcp; web -> host tcp"},
	} {
		for _, netfilter := range []string{"0", "1"} {
			t.Run(name+", br_netfilter "+netfilter, func(t *testing.T) {
				t.Parallel()
				host := netnstest.Enter(t)
				h := newBridgeHost(t, host, netfilter, options)
				web := h.startContainer(ep1, 2, map[string]any{"group": "web"})
				db := h.startContainer(ep2, 3, map[string]any{"group": "db"})
				// Large packets arrive only if connection tracking recognizes them.
				host.Exec("nft", "add table inet strict; add chain inet strict pre { type filter hook prerouting priority 0; }; "+
					"add rule inet strict pre meta length > 70000 ct state != established drop")
				wantBigTCP(t, web.ns, db.ns, db.v4)
				wantBigTCP(t, web.ns, db.ns, db.v6)
				wantBigTCP(t, web.ns, host, "10.1.0.1")
				wantBigTCP(t, web.ns, host, "fd00:1::1")
			})
		}
	}
}

// TestBigTCPReachesContainerWithRateLimit checks that a shaper passes the packets of a sender without a limit.
func TestBigTCPReachesContainerWithRateLimit(t *testing.T) {
	t.Parallel()
	h := newBridgeHost(t, netnstest.Enter(t), "1", map[string]any{"com.docker.network.internal": "true"})
	free := h.startContainer(ep1, 2, nil)
	limited := h.startContainer(ep2, 3, map[string]any{"rate_in": "200mbit", "burst": "32kb"})
	sendBulk(t, free.ns, limited.ns, limited.v4)
	sendBulk(t, free.ns, limited.ns, limited.v6)
}

func TestBigTCPIsOnOnlyIfPacketsStayOnBridge(t *testing.T) {
	for _, c := range []struct {
		bridgeCase
		want bool
	}{
		{bridgeCase{internal: true}, true},
		{bridgeCase{options: "egress=none"}, true},
		{bridgeCase{internal: true, options: "dscp=ef"}, true},
		{bridgeCase{internal: true, options: "fastpath=true"}, true},
		{bridgeCase{internal: true, options: "fastpath=true", v6: true}, false},
		{bridgeCase{}, false},
		{bridgeCase{options: "egress=engine"}, false},
		{bridgeCase{options: "egress=none bridge=br0"}, false},
		{bridgeCase{options: "egress=none bridge=ovs:br-int"}, false},
		{bridgeCase{internal: true, options: "routes=10.8.0.0/16_via_10.1.0.254"}, false},
		{bridgeCase{internal: true, options: "rate_in=1gbit"}, false},
		{bridgeCase{internal: true, options: "rate_out=1gbit"}, false},
	} {
		c.v4 = true
		n, err := c.network()
		if err != nil {
			t.Fatal(err)
		}
		e := goldenEndpoints(n)[0]
		if got := (mode.Bridge{}).Endpoint(n, e).Veths[0].BigTCP; got != c.want {
			t.Errorf("%+v: BIG TCP is %t", c.bridgeCase, got)
		}
		n.Mode = record.ModeOverlay
		if (mode.Bridge{}).Endpoint(n, e).Veths[0].BigTCP {
			t.Errorf("%+v: an overlay network has BIG TCP", c.bridgeCase)
		}
	}
}
