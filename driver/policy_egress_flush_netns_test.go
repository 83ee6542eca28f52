package driver

import (
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"strings"
	"syscall"
	"testing"

	wire "github.com/docker/go-plugins-helpers/network"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// privateSites are addresses of the router, like sites.
var privateSites = []string{"192.168.7.7", "fd77::7"}

// leakHost is a host with strict reverse path filtering. Its router counts the datagrams that reach it, whatever their
// source address.
type leakHost struct{ *egressGatewayHost }

func newLeakHost(t *testing.T) leakHost {
	t.Helper()
	h := leakHost{&egressGatewayHost{t: t, router: netnstest.New(t), web: netnstest.New(t), vpn: netnstest.New(t)}}
	for _, ns := range []*netnstest.NS{h.web, h.vpn} {
		ns.Exec("sysctl", "-w", "net.ipv6.conf.default.accept_dad=0")
	}
	h.powerOn()
	h.host.Exec("sysctl", "-w", "net.ipv4.conf.all.rp_filter=1", "net.ipv4.conf.all.src_valid_mark=0", "net.ipv6.conf.default.accept_dad=0")
	h.router.Exec("sh", "-ec", `for a in "$@"; do ip addr add $a dev lo nodad; done`, "sh", sites[0], sites[1], privateSites[0], privateSites[1])
	h.router.Exec("nft", `table inet seen {
		counter closed {}; counter open4 {}; counter open6 {}
		chain in {
			type filter hook prerouting priority -300
			udp dport { 9, 53 } counter name closed
			meta nfproto ipv4 udp dport 7 counter name open4
			meta nfproto ipv6 udp dport 7 counter name open6
		}
	}`)
	h.machine = newHost(t)
	return h
}

// check ends the test after an error. Unlike ok, it starts no repair.
func (h leakHost) check(what string, err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatalf("%s: %v", what, err)
	}
}

// network creates the network 10.SUBNET.0.0/24 and fd00:SUBNET::/64.
func (h leakHost) network(id string, subnet int, options map[string]any) {
	h.t.Helper()
	_, err := h.d.handleCreateNetwork(h.t.Context(), wire.CreateNetworkRequest{
		NetworkID: id, Options: map[string]any{plugin.OptionEnableIPv4: true, plugin.OptionGeneric: options},
		IPv4Data: []*wire.IPAMData{{Pool: fmt.Sprintf("10.%d.0.0/24", subnet), Gateway: fmt.Sprintf("10.%d.0.1/24", subnet)}},
		IPv6Data: []*wire.IPAMData{{Pool: fmt.Sprintf("fd00:%d::/64", subnet), Gateway: fmt.Sprintf("fd00:%d::1/64", subnet)}},
	})
	h.ok("CreateNetwork", err)
}

// attach connects a container by the interface ethSUBNET, with default routes whose metric is SUBNET.
func (h leakHost) attach(ns *netnstest.NS, network string, subnet, last int, sandbox string, options map[string]any) (endpoint string) {
	h.t.Helper()
	endpoint, err := h.connect(nil, network, subnet, last, sandbox, options)
	h.ok("connect "+sandbox, err)
	v4, v6 := fmt.Sprintf("10.%d.0.%d/24", subnet, last), fmt.Sprintf("fd00:%d::%d/64", subnet, last)
	ns.Take(record.PeerEnd(endpoint), fmt.Sprint("eth", subnet), netip.MustParsePrefix(v4), netip.MustParsePrefix(v6))
	ns.Exec("sh", "-ec", "ip route add default via 10.$0.0.1 metric $0; ip route add default via fd00:$0::1 metric $0", fmt.Sprint(subnet))
	return endpoint
}

// send sends a datagram to each address, from a socket that is bound to an interface.
func (h leakHost) send(ns *netnstest.NS, link string, to []string, port string) {
	h.t.Helper()
	dialer := net.Dialer{Control: func(_, _ string, c syscall.RawConn) (err error) {
		return join(c.Control(func(fd uintptr) { err = syscall.BindToDevice(int(fd), link) }), err)
	}}
	for _, addr := range to {
		var c net.Conn
		var err error
		ns.Do(func() { c, err = dialer.DialContext(h.t.Context(), "udp", net.JoinHostPort(addr, port)) })
		h.check("open a socket on "+link, err)
		_, err = c.Write([]byte("x"))
		h.check("send on "+link, join(err, c.Close()))
	}
}

var packetCount = regexp.MustCompile(`packets (\d+)`)

func (h leakHost) seen(counter string) string {
	return packetCount.FindStringSubmatch(h.router.Exec("nft", "list", "counter", "inet", "seen", counter))[1]
}

// wantOnly checks that datagrams to the open addresses reach the router, and those to the closed ones do not. Each list
// has both families. The closed ones come first, so they have had their chance when the others arrive.
func (h leakHost) wantOnly(when string, ns *netnstest.NS, link string, open, closed []string) {
	h.t.Helper()
	before4, before6 := h.seen("open4"), h.seen("open6")
	waittest.Until(h.t, when+": allowed packets leave", func() bool {
		h.send(ns, link, closed, "9")
		h.send(ns, link, open, "7")
		return h.seen("open4") != before4 && h.seen("open6") != before6
	})
	if n := h.seen("closed"); n != "0" {
		h.t.Fatalf("%s: %s packets have left", when, n)
	}
}

// listen accepts TCP connections in a namespace.
func (h leakHost) listen(ns *netnstest.NS, at string) (l net.Listener) {
	h.t.Helper()
	var err error
	ns.Do(func() { l, err = net.Listen("tcp", at) })
	h.check("listen", err)
	h.t.Cleanup(func() { _ = l.Close() })
	return l
}

func (h leakHost) wantConnection(ns *netnstest.NS, from, to string) {
	h.t.Helper()
	var err error
	ns.Do(func() { err = dialTCP(h.t.Context(), from, to, true) })
	h.check(fmt.Sprintf("connect from %q to %s", from, to), err)
}

// wantPublishedPort connects to port 8080 of the host, from public and private addresses.
func (h leakHost) wantPublishedPort() {
	h.t.Helper()
	for _, client := range [][]string{sites, privateSites} {
		h.wantConnection(h.router, client[0], "192.0.2.2:8080")
		h.wantConnection(h.router, client[1], "[2001:db8::2]:8080")
	}
}

func (h leakHost) wantTableUnused(table uint32) {
	h.t.Helper()
	left := h.host.Exec("sh", "-c", "ip rule; ip -6 rule; ip route show table all")
	if strings.Contains(left, fmt.Sprint(table)) {
		h.t.Errorf("rules or routes are left:\n%s", left)
	}
}

func TestEgressAllowLeaksNothingWhileFirewallIsFlushed(t *testing.T) {
	t.Parallel()
	h := newLeakHost(t)
	h.network(net1, 1, map[string]any{"egress_allow": "a.example,192.168.7.0/24,fd77::/64"})
	h.attach(h.web, net1, 1, 2, "/web", realPorts)
	h.listen(h.web, ":80")
	h.listen(h.router, ":81")
	works := func(when string) {
		t.Helper()
		h.wantOnly(when, h.web, "eth1", privateSites, sites)
		h.wantPublishedPort()
		for _, listed := range privateSites {
			h.wantConnection(h.web, "", net.JoinHostPort(listed, "81"))
		}
		h.idle(when)
	}
	works("at first")

	h.flush()
	h.wantOnly("after a flush", h.web, "eth1", privateSites, sites)
	h.repair()
	works("after the repair")

	h.endPlugin()
	h.flush()
	h.wantOnly("after a flush without the plugin", h.web, "eth1", privateSites, sites)
	h.start()
	works("after the plugin's start")

	h.host.Exec("sh", "-ec", "for f in -4 -6; do ip $f rule del table $0; ip $f route flush table $0; done", fmt.Sprint(record.RoutingTable(net1)))
	h.repair()
	h.flush()
	h.wantOnly("after a repair of the routing rule", h.web, "eth1", privateSites, sites)

	_, err := h.d.handleDeleteNetwork(t.Context(), wire.DeleteNetworkRequest{NetworkID: net1})
	h.ok("DeleteNetwork", err)
	h.wantTableUnused(record.RoutingTable(net1))
}

// The marks that exempt replies from the routing rule must not lead them out of a VPN through which the client came.
func TestEgressAllowRepliesToClientsOfHostVPN(t *testing.T) {
	t.Parallel()
	h := newLeakHost(t)
	h.network(net1, 1, map[string]any{"egress_allow": "a.example"})
	h.attach(h.web, net1, 1, 2, "/web", realPorts)
	h.listen(h.web, ":80")
	h.host.Exec("sh", "-ec", `ip link add vpn0 up type veth peer name vpn1; ip addr add 100.64.0.1/32 dev vpn0
		ip route add 100.64.0.9 dev vpn0 table 52; ip rule add priority 5270 table 52`)
	h.vpn.Take("vpn1", "eth0", netip.MustParsePrefix("100.64.0.9/24"))
	h.repair()
	h.wantConnection(h.vpn, "", "100.64.0.1:8080")
	h.wantPublishedPort()
}

// src_valid_mark can break the host's TPROXY rules, and only clients from outside need it.
func TestEgressAllowSetsSrcValidMarkOnlyForPublishedPorts(t *testing.T) {
	t.Parallel()
	h := newLeakHost(t)
	wantSysctl := func(when, want string) {
		t.Helper()
		if got := strings.TrimSpace(h.host.Exec("sysctl", "-n", "net.ipv4.conf.all.src_valid_mark")); got != want {
			t.Errorf("%s: src_valid_mark is %s, want %s", when, got, want)
		}
	}
	h.network(net1, 1, map[string]any{"egress_allow": "a.example,192.168.7.0/24,fd77::/64"})
	h.attach(h.vpn, net1, 1, 3, "/job", nil)
	h.listen(h.router, ":81")
	h.wantConnection(h.vpn, "", net.JoinHostPort(privateSites[0], "81"))
	wantSysctl("without a published port", "0")

	h.attach(h.web, net1, 1, 2, "/web", realPorts)
	wantSysctl("with a published port", "1")
}
