package driver

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	wire "github.com/docker/go-plugins-helpers/network"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// These are the networks of a bridgesHost. Network N has the subnets 10.N.0.0/24 and fd00:N::/64.
const (
	serverBridge = 1 + iota
	sharedBridge
	otherBridge
)

var bridgeIDs = map[int]string{serverBridge: net1, sharedBridge: net2, otherBridge: net3}

// bridgesHost has three bridges, and a server that publishes its port 80 on the first, as 8080.
type bridgesHost struct {
	*machine
	server bridgeContainer
}

// bridgeContainer is a container whose addresses end in its number.
type bridgeContainer struct {
	ns     *netnstest.NS
	number int
}

func (c bridgeContainer) endpointID(network int) string {
	return strings.Repeat(fmt.Sprintf("%d%d", network, c.number), 32)
}

func bridgeAddrs(network, number int) [2]string {
	return [2]string{fmt.Sprintf("10.%d.0.%d", network, number), fmt.Sprintf("fd00:%d::%d", network, number)}
}

var (
	serverGateway = bridgeAddrs(serverBridge, 1)
	noSource      [2]string // the client gets no reply
)

// withAndWithoutBridgeNetfilter runs a test on two hosts. options are those of the server's network.
func withAndWithoutBridgeNetfilter(t *testing.T, options map[string]any, test func(bridgesHost)) {
	t.Helper()
	for _, on := range []bool{false, true} {
		t.Run(fmt.Sprint("br_netfilter=", on), func(t *testing.T) {
			t.Parallel()
			netnstest.Enter(t)
			netnstest.FilterBridges(t, on)
			test(newBridgesHost(t, options))
		})
	}
}

func newBridgesHost(t *testing.T, options map[string]any) bridgesHost {
	t.Helper()
	runIP(t, "link", "set", "lo", "up")
	runIP(t, "addr", "add", "10.9.0.1/32", "dev", "lo")
	runIP(t, "addr", "add", "fd00:9::1/128", "dev", "lo")
	h := bridgesHost{machine: newHost(t)}
	for network, id := range bridgeIDs {
		pool, gateway := bridgeAddrs(network, 0), bridgeAddrs(network, 1)
		req := wire.CreateNetworkRequest{
			NetworkID: id,
			IPv4Data:  []*wire.IPAMData{{Pool: pool[0] + "/24", Gateway: gateway[0] + "/24"}},
			IPv6Data:  []*wire.IPAMData{{Pool: pool[1] + "/64", Gateway: gateway[1] + "/64"}},
		}
		if network == serverBridge {
			req.Options = map[string]any{plugin.OptionGeneric: options}
		}
		_, err := h.d.handleCreateNetwork(t.Context(), req)
		h.ok("CreateNetwork", err)
	}
	h.server = h.run(2, serverBridge, "app")
	h.serveSources()
	return h
}

// run starts a container with its default route on a network.
func (h bridgesHost) run(number, network int, group string) bridgeContainer {
	h.t.Helper()
	c := bridgeContainer{netnstest.New(h.t), number}
	h.connect(c, network, group)
	for _, gateway := range bridgeAddrs(network, 1) {
		c.ns.Gateway(netip.MustParseAddr(gateway))
	}
	return c
}

func (h bridgesHost) connect(c bridgeContainer, network int, group string) {
	h.t.Helper()
	addrs := bridgeAddrs(network, c.number)
	v4, v6 := addrs[0]+"/24", addrs[1]+"/64"
	_, err := h.d.handleCreateEndpoint(h.t.Context(), plugin.CreateEndpointRequest{
		NetworkID: bridgeIDs[network], EndpointID: c.endpointID(network), Options: map[string]any{"group": group},
		Interface: &wire.EndpointInterface{Address: v4, AddressIPv6: v6},
	})
	h.ok("CreateEndpoint", err)
	joined, err := h.d.handleJoin(h.t.Context(), plugin.JoinRequest{
		NetworkID: bridgeIDs[network], EndpointID: c.endpointID(network), SandboxKey: fmt.Sprint(sandboxKey, c.number),
	})
	h.ok("Join", err)
	c.ns.Take(joined.InterfaceName.SrcName, fmt.Sprint("eth", network), netip.MustParsePrefix(v4), netip.MustParsePrefix(v6))
}

func (h bridgesHost) disconnect(c bridgeContainer, network int) {
	h.t.Helper()
	_, err := h.d.handleLeave(h.t.Context(), wire.LeaveRequest{NetworkID: bridgeIDs[network], EndpointID: c.endpointID(network)})
	h.ok("Leave", err)
	_, err = h.d.handleDeleteEndpoint(h.t.Context(), wire.DeleteEndpointRequest{NetworkID: bridgeIDs[network], EndpointID: c.endpointID(network)})
	h.ok("DeleteEndpoint", err)
}

func (h bridgesHost) publish() {
	h.t.Helper()
	ports := map[string]any{"com.docker.network.portmap": []any{
		map[string]any{"Proto": 6, "Port": 80, "HostIP": "", "HostPort": 8080, "HostPortEnd": 8080},
		map[string]any{"Proto": 17, "Port": 80, "HostIP": "", "HostPort": 8080, "HostPortEnd": 8080},
	}}
	_, err := h.d.handleProgram(h.t.Context(), plugin.ProgramExternalRequest{NetworkID: net1, EndpointID: h.server.endpointID(serverBridge), Options: ports})
	h.ok("Program", err)
}

func (h bridgesHost) setPolicy(network int, text string) {
	h.t.Helper()
	p, err := policy.Parse(text)
	if err != nil {
		h.t.Fatal(err)
	}
	h.ok("a new policy", h.d.setPolicyLocked(h.t.Context(), h.d.networks[bridgeIDs[network]], record.PolicyChange{Policy: p, Set: 1}, NetworkDescription{}))
}

// serveSources makes the server echo a byte, followed by the client's address and port.
func (h bridgesHost) serveSources() {
	h.t.Helper()
	var tcp net.Listener
	var udp net.PacketConn
	var tcpErr, udpErr error
	h.server.ns.Do(func() {
		tcp, tcpErr = net.Listen("tcp", "[::]:80")
		udp, udpErr = net.ListenPacket("udp", "[::]:80")
	})
	if tcpErr != nil || udpErr != nil {
		h.t.Fatal(tcpErr, udpErr)
	}
	h.t.Cleanup(func() { _ = tcp.Close() })
	h.t.Cleanup(func() { _ = udp.Close() })
	go func() {
		for {
			c, err := tcp.Accept()
			if err != nil {
				return
			}
			request := []byte{0}
			_, _ = c.Read(request)
			_, _ = c.Write(fmt.Append(request, c.RemoteAddr()))
			_ = c.Close()
		}
	}()
	go func() {
		for {
			request := []byte{0}
			_, from, err := udp.ReadFrom(request)
			if err != nil {
				return
			}
			_, _ = udp.WriteTo(fmt.Append(request, from), from)
		}
	}()
}

// sourceOf returns the address at which the server sees a connection, or "" without a reply. It skips late replies to
// requests with another serial number.
func sourceOf(c net.Conn, serial byte) string {
	_ = c.SetDeadline(time.Now().Add(patience(false)))
	_, _ = c.Write([]byte{serial}) // An error shows as a missing reply.
	reply := make([]byte, 64)
	for {
		n, err := c.Read(reply)
		if err != nil {
			return ""
		}
		if reply[0] == serial {
			source, _, _ := net.SplitHostPort(string(reply[1:n]))
			return source
		}
	}
}

// dialSource is sourceOf for a new connection to the published port.
func (c bridgeContainer) dialSource(proto, host string) (source string) {
	c.ns.Do(func() {
		conn, err := net.DialTimeout(proto, net.JoinHostPort(host, "8080"), patience(false))
		if err == nil {
			source = sourceOf(conn, 0)
			_ = conn.Close()
		}
	})
	return source
}

// awaitSource checks the source of the first reply. If none is wanted, it tries once.
func (h bridgesHost) awaitSource(what, want string, try func() string) {
	h.t.Helper()
	var got string
	_ = waittest.Poll(func() error { // The comparison below reports a timeout.
		got = try()
		if got == "" && want != "" {
			return errors.New("no reply")
		}
		return nil
	})
	if got != want {
		h.t.Errorf("%s: the server saw %q, want %q", what, got, want)
	}
}

// wantSource checks how the server sees a client, by TCP and UDP, IPv4 and IPv6.
func (h bridgesHost) wantSource(what string, client bridgeContainer, want [2]string) {
	h.t.Helper()
	var probes sync.WaitGroup
	for i, host := range bridgeAddrs(9, 1) {
		for _, proto := range []string{"tcp", "udp"} {
			probes.Go(func() {
				h.awaitSource(what+", "+proto+" to "+host, want[i], func() string { return client.dialSource(proto, host) })
			})
		}
	}
	probes.Wait()
}

// openFlow returns a function that is sourceOf for one UDP flow.
func (h bridgesHost) openFlow(client bridgeContainer) func() string {
	h.t.Helper()
	var conn net.Conn
	var err error
	client.ns.Do(func() { conn, err = net.Dial("udp", "10.9.0.1:8080") })
	if err != nil {
		h.t.Fatal(err)
	}
	h.t.Cleanup(func() { _ = conn.Close() })
	var serial byte
	return func() string {
		serial++
		return sourceOf(conn, serial)
	}
}

// Without masquerading, the server would reply through the shared bridge; see moby/moby#38784.
func TestPublishedPortMasqueradesOnlyClientsOnServersOtherBridges(t *testing.T) {
	t.Parallel()
	withAndWithoutBridgeNetfilter(t, nil, func(h bridgesHost) {
		neighbor, stranger := h.run(3, sharedBridge, "web"), h.run(4, otherBridge, "web")
		h.connect(h.server, sharedBridge, "app")
		h.publish()
		h.wantSource("shared bridge", neighbor, serverGateway)
		h.wantSource("another bridge", stranger, bridgeAddrs(otherBridge, 4))

		h.endPlugin()
		h.start()
		h.idle("restart")
		h.wantSource("after a restart", neighbor, serverGateway)

		h.disconnect(h.server, sharedBridge)
		h.wantSource("after a disconnect", neighbor, bridgeAddrs(sharedBridge, 3))

		flow := h.openFlow(stranger)
		h.awaitSource("a flow", "10.3.0.4", flow)
		h.connect(h.server, otherBridge, "app")
		h.wantSource("after a connect", stranger, serverGateway)
		waittest.For(h.t, "the earlier flow is masqueraded", func() error {
			if source := flow(); source != serverGateway[0] {
				return fmt.Errorf("the server saw %q", source)
			}
			return nil
		})
	})
}

func TestPolicyOfSharedBridgeCoversPublishedPort(t *testing.T) {
	t.Parallel()
	withAndWithoutBridgeNetfilter(t, nil, func(h bridgesHost) {
		web, guest := h.run(3, sharedBridge, "web"), h.run(4, sharedBridge, "guest")
		h.setPolicy(sharedBridge, "deny guest -> api tcp 8080 udp 8080")
		h.publish()
		h.connect(h.server, sharedBridge, "api")
		h.wantSource("a deny for another port of the container", guest, serverGateway)
		flow := h.openFlow(guest)
		h.awaitSource("a flow", serverGateway[0], flow)
		for _, text := range []string{"deny guest -> api tcp 80 udp 80", "policy=closed\nallow web -> api"} {
			h.setPolicy(sharedBridge, text)
			h.wantSource(text, web, serverGateway)
			h.wantSource(text, guest, noSource)
			h.awaitSource("the earlier flow", "", flow)
		}
		h.wantSource("a new combination of groups", h.run(5, sharedBridge, "api,web"), serverGateway)

		h.setPolicy(sharedBridge, "policy=open")
		h.setPolicy(serverBridge, "deny 10.2.0.4,fd00:2::4 -> app")
		h.wantSource("the server's policy, another client", web, serverGateway)
		h.wantSource("the server's policy", guest, noSource)
	})
}

func TestMasqueradeBridgesHidesClientsFromServerButNotFromPolicy(t *testing.T) {
	t.Parallel()
	withAndWithoutBridgeNetfilter(t, map[string]any{"masquerade_bridges": "true"}, func(h bridgesHost) {
		first, second := h.run(3, otherBridge, "web"), h.run(4, otherBridge, "web")
		h.publish()
		h.wantSource("no policy", second, serverGateway)

		h.setPolicy(serverBridge, "policy=closed\nallow host,*,10.1.0.0/24,fd00:1::/64 -> app\nallow 10.3.0.3,fd00:3::3 -> app")
		h.wantSource("an allowed client", first, serverGateway)
		h.wantSource("a policy that allows the gateway", second, noSource)
	})
}
