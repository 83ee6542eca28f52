package driver

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	wire "github.com/docker/go-plugins-helpers/network"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/publish"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/tiertest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// sites are destination addresses that both the router and the egress gateway have, so the receiver of a packet shows
// which path it took.
var sites = []string{"203.0.113.7", "2001:db8:7::7"}

// egressGatewayHost has a network with egress=group:vpn, on which the container web sends to the sites all the time.
type egressGatewayHost struct {
	*machine
	t                      *testing.T
	host, router, web, vpn *netnstest.NS
	serial                 int    // serial is the number of the last endpoint.
	out                    string // out is the ID of the endpoint of vpn, the egress gateway.
	sent, leaked, replies  [2]atomic.Int64
}

func newEgressGatewayHost(t *testing.T) *egressGatewayHost {
	t.Helper()
	h := &egressGatewayHost{t: t, router: netnstest.New(t), web: netnstest.New(t), vpn: netnstest.New(t)}
	// During the two seconds of duplicate address detection for its link-local address, a container cannot resolve
	// neighbors for the packets that it forwards.
	h.vpn.Exec("sysctl", "-w", "net.ipv6.conf.default.accept_dad=0")
	h.powerOn()
	h.machine = newHost(t)
	h.createNetwork(net1, 1, "group:vpn")
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	receive := func(ns *netnstest.NS, at string, f func(c net.PacketConn, from net.Addr)) (c net.PacketConn) {
		var err error
		ns.Do(func() { c, err = net.ListenPacket("udp", at) })
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		wg.Go(func() {
			for b := make([]byte, 16); ; {
				_, from, err := c.ReadFrom(b)
				if err != nil {
					return
				}
				f(c, from)
			}
		})
		return c
	}
	for i, site := range sites {
		to := &net.UDPAddr{IP: net.ParseIP(site), Port: 9}
		for _, ns := range []*netnstest.NS{h.router, h.vpn} {
			ns.Exec("ip", "addr", "add", site, "dev", "lo", "nodad")
		}
		receive(h.router, to.String(), func(net.PacketConn, net.Addr) { h.leaked[i].Add(1) })
		receive(h.vpn, to.String(), func(c net.PacketConn, from net.Addr) { _, _ = c.WriteTo([]byte("x"), from) })
		c := receive(h.web, ":0", func(net.PacketConn, net.Addr) { h.replies[i].Add(1) })
		wg.Go(func() {
			pace := tiertest.Size(t, time.Millisecond, 5*time.Millisecond)
			for ; t.Context().Err() == nil; time.Sleep(pace) {
				if _, err := c.WriteTo([]byte("x"), to); err == nil {
					h.sent[i].Add(1)
				}
			}
		})
	}
	h.startWeb()
	return h
}

// powerOn switches to the namespace of a new host, whose default routes lead to the router.
func (h *egressGatewayHost) powerOn() {
	h.host = netnstest.Enter(h.t)
	h.host.Exec("ip", "link", "add", "lan0", "up", "type", "veth", "peer", "name", "lan1")
	h.router.Take("lan1", "eth0", netip.MustParsePrefix("192.0.2.1/24"), netip.MustParsePrefix("2001:db8::1/64"))
	h.host.Exec("sh", "-ec", `ip addr add 192.0.2.2/24 dev lan0; ip addr add 2001:db8::2/64 dev lan0 nodad
		ip route add default via 192.0.2.1; ip route add default via 2001:db8::1
		ip neigh add 2001:db8::1 dev lan0 lladdr 02:00:00:00:00:01`) // The neighbor entry is static: the link-local address is still tentative.
	h.router.Exec("ip", "link", "set", "eth0", "address", "02:00:00:00:00:01")
}

func (h *egressGatewayHost) createNetwork(id string, subnet int, egress string) {
	h.t.Helper()
	_, err := h.d.handleCreateNetwork(h.t.Context(), wire.CreateNetworkRequest{
		NetworkID: id, Options: map[string]any{plugin.OptionEnableIPv4: true, plugin.OptionGeneric: map[string]any{"egress": egress}},
		IPv4Data: []*wire.IPAMData{{Pool: fmt.Sprintf("10.%d.0.0/24", subnet), Gateway: fmt.Sprintf("10.%d.0.1/24", subnet)}},
		IPv6Data: []*wire.IPAMData{{Pool: fmt.Sprintf("fd00:%d::/64", subnet), Gateway: fmt.Sprintf("fd00:%d::1/64", subnet)}},
	})
	h.ok("CreateNetwork", err)
}

// connect creates and joins an endpoint with the address 10.SUBNET.0.LAST as the engine does. ns may be nil.
func (h *egressGatewayHost) connect(ns *netnstest.NS, network string, subnet, last int, sandbox string, options map[string]any) (id string, err error) {
	h.serial++
	id = strings.Repeat(fmt.Sprintf("%08x", h.serial), 8)
	v4, v6 := fmt.Sprintf("10.%d.0.%d/24", subnet, last), fmt.Sprintf("fd00:%d::%d/64", subnet, last)
	_, err = h.d.handleCreateEndpoint(h.t.Context(), plugin.CreateEndpointRequest{NetworkID: network, EndpointID: id, Options: options,
		Interface: &wire.EndpointInterface{Address: v4, AddressIPv6: v6, MacAddress: fmt.Sprintf("02:00:00:01:%02x:%02x", h.serial>>8, h.serial&255)}})
	if err != nil {
		return id, err
	}
	at, err := h.d.handleJoin(h.t.Context(), plugin.JoinRequest{NetworkID: network, EndpointID: id, SandboxKey: sandbox, Options: options})
	if err != nil || ns == nil {
		return id, err
	}
	if at.Gateway+at.GatewayIPv6 != "" || !at.DisableGatewayService || ns == h.vpn && len(at.StaticRoutes) > 0 {
		h.t.Errorf("Join answers %+v", at)
	}
	ns.Take(at.InterfaceName.SrcName, "eth0", netip.MustParsePrefix(v4), netip.MustParsePrefix(v6))
	var routes strings.Builder
	for _, r := range at.StaticRoutes {
		fmt.Fprintf(&routes, "route add %s via %s\n", r.Destination, r.NextHop)
	}
	if routes.Len() > 0 {
		ns.Exec("sh", "-c", `printf "$0" | ip -batch -`, routes.String())
	}
	return id, nil
}

var inGroup = map[string]any{"group": "vpn"}

func (h *egressGatewayHost) startWeb() {
	h.t.Helper()
	_, err := h.connect(h.web, net1, 1, 2, "/web", realPorts)
	h.ok("start web", err)
}

// startVPN starts the egress gateway at one of a few addresses, so that some addresses are reused with another MAC
// address.
func (h *egressGatewayHost) startVPN() {
	h.t.Helper()
	var err error
	if h.out, err = h.connect(h.vpn, net1, 1, 10+h.serial%3, "/vpn", inGroup); err != nil {
		h.t.Fatal(err)
	}
}

func (h *egressGatewayHost) stopVPN() {
	h.t.Helper()
	_, err := h.d.handleLeave(h.t.Context(), wire.LeaveRequest{NetworkID: net1, EndpointID: h.out})
	if err == nil {
		_, err = h.d.handleDeleteEndpoint(h.t.Context(), wire.DeleteEndpointRequest{NetworkID: net1, EndpointID: h.out})
	}
	h.ok("stop vpn", err)
}

func (h *egressGatewayHost) restart() {
	h.t.Helper()
	h.endPlugin()
	h.start()
}

// await waits until counters of both families have grown, and returns how long that took.
func (h *egressGatewayHost) await(what string, counters *[2]atomic.Int64, more int64) time.Duration {
	h.t.Helper()
	start, from := time.Now(), [2]int64{counters[0].Load(), counters[1].Load()}
	err := waittest.Poll(func() error {
		v4, v6 := counters[0].Load()-from[0], counters[1].Load()-from[1]
		if v4 < more || v6 < more {
			return fmt.Errorf("%d for IPv4, %d for IPv6", v4, v6)
		}
		return nil
	})
	if err != nil {
		h.t.Fatalf("%s: %v\n%s", what, err, h.host.Exec("sh", "-c", "ip rule; ip route show table all"))
	}
	return time.Since(start)
}

// wantNoLeak waits until the container web has sent some more packets, and checks that none has ever reached the router.
func (h *egressGatewayHost) wantNoLeak(when string) {
	h.t.Helper()
	h.await(when+": packets sent", &h.sent, 5)
	if v4, v6 := h.leaked[0].Load(), h.leaked[1].Load(); v4+v6 > 0 {
		h.t.Fatalf("%s: %d packets of IPv4 and %d of IPv6 bypassed the egress gateway", when, v4, v6)
	}
}

func (h *egressGatewayHost) repair() {
	h.t.Helper()
	_, err := h.d.Reconcile(h.t.Context())
	h.ok("repair", err)
}

func (h *egressGatewayHost) flush() { h.host.Exec("nft", "flush", "ruleset") }

// TestEgressGatewayLeaksNoPacketsUnderFaults injects faults while a container keeps sending packets. Then it removes
// the blocking rules, to show that the test would have seen a leak.
func TestEgressGatewayLeaksNoPacketsUnderFaults(t *testing.T) {
	t.Parallel()
	hosts, rounds := tiertest.Size(t, 2, 1), tiertest.Size(t, 16, 3)
	if os.Getenv("WEFT_NIGHTLY") == "1" {
		hosts, rounds = 5, 200
	}
	for i := range hosts {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			t.Parallel()
			injectEgressGatewayFaults(t, rounds)
		})
	}
}

func injectEgressGatewayFaults(t *testing.T, rounds int) {
	t.Helper()
	h := newEgressGatewayHost(t)
	table := fmt.Sprint(record.RoutingTable(net1))
	h.wantNoLeak("without an egress gateway")
	h.startVPN()
	h.await("answers", &h.replies, 1)
	faults := []struct {
		name        string
		cause, cure func()
	}{
		{"flush", h.flush, h.repair},
		{"plugin ended, flush", func() { h.endPlugin(); h.flush() }, h.start},
		{"recreated", h.stopVPN, h.startVPN},
		{"stopped, flush", func() { h.stopVPN(); h.flush() }, func() { h.repair(); h.startVPN() }},
		{"plugin ended, container died, flush", func() {
			h.endPlugin()
			h.vpn.Exec("ip", "link", "del", "eth0")
			h.flush()
		}, func() { h.start(); h.startVPN() }},
		{"table emptied, flush", func() {
			h.host.Exec("sh", "-ec", "ip route flush table $0; ip -6 route flush table $0", table)
			h.flush()
		}, h.repair},
		{"rules deleted", func() { h.host.Exec("sh", "-ec", "for f in -4 -4 -6 -6; do ip $f rule del table $0; done", table) }, h.repair},
		{"reboot", func() {
			h.kernel.Close()
			for _, ns := range []*netnstest.NS{h.web, h.vpn, h.router} {
				ns.Exec("ip", "link", "del", "eth0")
			}
			h.powerOn()
			h.eps = openStore(t, filepath.Join(t.TempDir(), "run.db"))
			h.start()
			h.startWeb()
			h.flush()
		}, func() { h.repair(); h.startVPN() }},
	}
	var took, back []time.Duration
	for i := range rounds {
		f := faults[i%len(faults)]
		f.cause()
		h.wantNoLeak(f.name)
		start := time.Now()
		f.cure()
		cured := time.Since(start)
		back, took = append(back, h.await(f.name+": answers", &h.replies, 2)), append(took, cured)
		h.wantNoLeak(f.name + ", cured")
	}
	h.idle("the faults")
	slices.Sort(took)
	slices.Sort(back)
	t.Logf("%d faults, %d packets; the cure takes %v (median), at most %v; answers come %v later, at most %v",
		rounds, h.sent[0].Load()+h.sent[1].Load(), took[rounds/2], took[rounds-1], back[rounds/2], back[rounds-1])
	if counts := h.web.Exec("nstat", "-asz", "IcmpInRedirects", "Icmp6InRedirects"); len(regexp.MustCompile(`Redirects +0 `).FindAllString(counts, -1)) != 2 {
		t.Errorf("the container got redirects: %s", counts)
	}
	h.flush()
	h.host.Exec("sh", "-ec", "for f in -4 -4 -6 -6; do ip $f rule del table $0; done", table)
	h.await("leaks without the block", &h.leaked, 1)
}

// TestPublishedPortsWorkBehindEgressGateway connects to a published port from the LAN and from inside the network, with
// and without the egress gateway.
func TestPublishedPortsWorkBehindEgressGateway(t *testing.T) {
	t.Parallel()
	for _, filter := range tiertest.Size(t, []string{"0", "1", "2"}, []string{"1"}) {
		t.Run("rp_filter="+filter, func(t *testing.T) {
			t.Parallel()
			h := newEgressGatewayHost(t)
			h.host.Exec("sysctl", "-w", "net.ipv4.conf.all.rp_filter="+filter)
			h.repair()
			if got := h.host.Exec("sysctl", "-n", "net.ipv4.conf.all.src_valid_mark"); strings.HasPrefix(got, "0") != (filter == "0") {
				t.Errorf("src_valid_mark is %s", got)
			}
			for ns, at := range map[*netnstest.NS]string{h.web: ":80", h.host: ":3128"} {
				ns.Do(func() {
					l, err := net.Listen("tcp", at)
					if err != nil {
						t.Fatal(err)
					}
					t.Cleanup(func() { _ = l.Close() })
				})
			}
			dial := func(ns *netnstest.NS, from, to string, want bool) {
				t.Helper()
				ns.Do(func() {
					err := dialTCP(t.Context(), from, to, want)
					if (err == nil) != want {
						t.Errorf("from %q to %s: %v", from, to, err)
					}
				})
			}
			h.router.Exec("ip", "addr", "add", "192.168.7.7", "dev", "lo")
			for range 2 {
				dial(h.router, "", "192.0.2.2:8080", true)
				dial(h.router, "192.168.7.7", "192.0.2.2:8080", true)
				dial(h.router, "", "[2001:db8::2]:8080", true)
				dial(h.web, "", "192.0.2.2:8080", true)
				dial(h.host, "", "127.0.0.1:8080", true)
				if h.out == "" {
					h.startVPN()
					h.await("answers", &h.replies, 1)
				}
			}
			dial(h.router, "", "192.0.2.2:3128", true)
			dial(h.web, "", "10.1.0.1:3128", false)
			dial(h.web, "", "[fd00:1::1]:3128", false)
			h.wantNoLeak("with published ports")
		})
	}
}

// In TestEgressGatewaySurvivesForeignRulesAndLostRecords, another program adds routing rules as wg-quick does. Then the
// records are lost.
func TestEgressGatewaySurvivesForeignRulesAndLostRecords(t *testing.T) {
	t.Parallel()
	h := newEgressGatewayHost(t)
	h.startVPN()
	for _, change := range []string{"add", "del"} {
		h.host.Exec("sh", "-ec", "for f in -4 -6; do ip $f rule $0 not fwmark 51820 table main; ip $f rule $0 table main suppress_prefixlength 0; done", change)
		h.repair()
		want := map[string]string{"add": "996:", "del": "999:"}[change]
		rules := strings.Split(h.host.Exec("ip", "-d", "rule"), "\n")
		if !strings.HasPrefix(rules[1], want) || !strings.Contains(rules[2], "unreachable proto kernel") {
			t.Errorf("after %s: %q", change, rules)
		}
		h.await("answers", &h.replies, 2)
		h.wantNoLeak("beside other rules")
	}

	h.nets, h.eps = openStore(t, filepath.Join(t.TempDir(), "weft.db")), openStore(t, filepath.Join(t.TempDir(), "run.db"))
	h.restart()
	h.await("answers without records", &h.replies, 2)
	h.wantNoLeak("without records")
	h.createNetwork(net1, 1, "group:vpn")
	h.await("answers without the container's record", &h.replies, 2)
	// Without endpoint options, only the kernel shows that this container is the egress gateway.
	h.ok("Adopt", h.d.Adopt(t.Context(), plugin.CreateEndpointRequest{NetworkID: net1, EndpointID: h.out,
		Interface: &wire.EndpointInterface{Address: "10.1.0.11/24", AddressIPv6: "fd00:1::11/64", MacAddress: "02:00:00:01:00:02"}}, "/vpn", false))
	if !h.d.networks[net1].endpoints[h.out].rec.EgressGateway {
		t.Error("the restored record is not that of an egress gateway")
	}
	_, err := h.d.handleDeleteNetwork(t.Context(), wire.DeleteNetworkRequest{NetworkID: net1})
	left := h.host.Exec("sh", "-c", "ip rule; ip -6 rule; ip route show table all")
	if err != nil || strings.Contains(left, fmt.Sprint(record.RoutingTable(net1))) {
		t.Errorf("after DeleteNetwork: %v\n%s", err, left)
	}
}

// TestUninstallRemovesEgressGatewayRoutes also covers a route in a table whose routing rules another program has
// deleted.
func TestUninstallRemovesEgressGatewayRoutes(t *testing.T) {
	t.Parallel()
	h := newEgressGatewayHost(t)
	h.createNetwork(net2, 2, "group:vpn")
	h.host.Exec("sh", "-ec", "for f in -4 -4 -6 -6; do ip $f rule del table $0; done", fmt.Sprint(record.RoutingTable(net2)))
	h.web.Exec("ip", "link", "del", "eth0")
	_, err := h.kernel.Uninstall(t.Context())
	left := h.host.Exec("sh", "-c", "ip rule; ip -6 rule; ip route show table all")
	if err != nil || strings.Contains(left, "unreachable") || strings.Contains(left, "iif") {
		t.Errorf("after Uninstall: %v\n%s", err, left)
	}
}

// TestEgressGatewayRefusesDuplicatesAndLoops covers a second egress gateway, a loop over two networks, and gateways
// that are selected by name.
func TestEgressGatewayRefusesDuplicatesAndLoops(t *testing.T) {
	t.Parallel()
	h := newEgressGatewayHost(t)
	h.startVPN()
	connect := func(network string, subnet, last int, sandbox string, options map[string]any, refusal string) {
		t.Helper()
		_, err := h.connect(nil, network, subnet, last, sandbox, options)
		if (err == nil) != (refusal == "") || err != nil && !strings.Contains(err.Error(), refusal) {
			t.Errorf("%s on 10.%d.0.%d: %v, want %q", sandbox, subnet, last, err, refusal)
		}
	}
	connect(net1, 1, 20, "/second", inGroup, "already has an egress gateway")

	h.createNetwork(net2, 2, "group:vpn")
	connect(net2, 2, 2, "/tor", inGroup, "")
	connect(net1, 1, 21, "/tor", nil, "") // A chain of two egress gateways is allowed.
	connect(net2, 2, 3, "/vpn", nil, "in a loop")

	h.createNetwork(net3, 3, "container:tunnel")
	connect(net3, 3, 2, "/unnamed", nil, "egress=group:vpn")
	h.ipam.RequestedBy = func(_ string, _ netip.Prefix, a netip.Addr) string {
		return map[string]string{"10.3.0.3": "app", "10.3.0.4": "tunnel"}[a.String()]
	}
	connect(net3, 3, 3, "/app", inGroup, "")
	connect(net3, 3, 4, "/tunnel", nil, "")
	h.restart()
	if routes := h.host.Exec("ip", "route", "show", "table", fmt.Sprint(record.RoutingTable(net3))); !strings.Contains(routes, "default via 10.3.0.4") {
		t.Errorf("routes by name: %s", routes)
	}
}

func TestEgressGatewayRefusesContradictoryOptions(t *testing.T) {
	const bridge = "egress=group:vpn com.docker.network.bridge."
	for options, want := range map[string]string{
		"egress=group:":     "name one group",
		"egress=group:a,b":  "name one group",
		"egress=group:lan":  "keyword",
		"egress=container:": "not the name of a container",
		"egress=vpn":        "group:NAME",
		"egress=group:vpn com.docker.network.internal=true":       "--internal",
		"egress=group:vpn bridge=br0":                             "conflicts with bridge=br0",
		"egress=group:vpn egress_allow=a.example":                 "conflicts with egress_allow",
		"egress=group:vpn dns=true":                               "conflicts with dns,",
		"egress=group:vpn names=*.shop.test=web":                  "conflicts with names,",
		"egress=group:vpn discovery=mdns":                         "conflicts with discovery",
		"egress=group:vpn policy=closed":                          "conflicts with a policy",
		"egress=group:vpn group=vpn":                              "every container",
		"egress=group:vpn reply=same":                             "conflicts with reply",
		"egress=group:vpn routes=0.0.0.0/0_via_10.1.0.1":          "a default route",
		"egress=group:vpn com.docker.network.host_ipv4=192.0.2.1": "host_ipv4",
		bridge + "enable_icc=false":                               "enable_icc",
		bridge + "enable_ip_masquerade=false":                     "enable_ip_masquerade",
		bridge + "gateway_mode_ipv4=routed":                       "gateway modes",
		bridge + "inhibit_ipv4=true":                              "inhibit_ipv4",
		bridge + "trusted_host_interfaces=x":                      "trusted_host_interfaces",
	} {
		if _, err := (bridgeCase{options: options, v4: true}).network(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", options, err, want)
		}
	}
	for _, mode := range []string{record.ModeMacvlan, record.ModeIPvlan, record.ModeOverlay} {
		_, err := record.ParseNetworkOptions(map[string]any{plugin.OptionGeneric: map[string]any{"egress": "group:vpn"}}, []string{mode}, mode)
		if err == nil || !strings.Contains(err.Error(), "belongs to mode bridge") {
			t.Errorf("mode %s: %v", mode, err)
		}
	}
}

// TestAddedPortsWorkWithEgressGateway publishes ports of a running container behind the egress gateway, and of the
// gateway itself, on a host with strict reverse path filtering.
func TestAddedPortsWorkWithEgressGateway(t *testing.T) {
	t.Parallel()
	h := newEgressGatewayHost(t)
	h.startVPN()
	app := netnstest.New(t)
	id, err := h.connect(app, net1, 1, 3, "/app", nil)
	h.ok("start app", err)
	h.host.Exec("sysctl", "-w", "net.ipv4.conf.all.rp_filter=1")
	serve := func(ns *netnstest.NS) {
		var l net.Listener
		ns.Do(func() { l, err = net.Listen("tcp", ":80") })
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = l.Close() })
	}
	dial := func(to string) (err error) {
		h.router.Do(func() { err = dialTCP(t.Context(), "", to, true) })
		return err
	}
	serve(app)
	req := publish.Request{Container: "app", Ports: []string{"9090:80"}, Endpoints: []publish.Place{{Network: net1, Endpoint: id}}}
	_, err = h.d.AddPorts(t.Context(), req)
	h.ok("publish for app", err)
	h.ok("connect to app", join(dial("192.0.2.2:9090"), dial("[2001:db8::2]:9090")))
	req.Ports = []string{"9090"}
	_, err = h.d.RemovePorts(t.Context(), req)
	h.ok("unpublish for app", err)
	// Wait for the port to close: a child process that another test has forked holds a copy of the plugin's socket
	// until it calls exec.
	waittest.Until(t, "the port is closed", func() bool { return dial("192.0.2.2:9090") != nil })

	serve(h.vpn)
	req = publish.Request{Container: "vpn", Ports: []string{"9091:80"}, Endpoints: []publish.Place{{Network: net1, Endpoint: h.out}}}
	if _, err = h.d.AddPorts(t.Context(), req); err == nil || !strings.Contains(err.Error(), "second network") {
		t.Errorf("publish for an egress gateway without a second network: %v", err)
	}
	h.createNetwork(net2, 2, "driver")
	id, err = h.connect(nil, net2, 2, 2, "/vpn", nil)
	h.ok("connect vpn", err)
	h.vpn.Take(record.PeerEnd(id), "eth1", netip.MustParsePrefix("10.2.0.2/24"))
	h.vpn.Exec("ip", "route", "add", "default", "via", "10.2.0.1")
	_, err = h.d.handleProgram(t.Context(), plugin.ProgramExternalRequest{NetworkID: net2, EndpointID: id})
	h.ok("Program", err)
	req.Endpoints = append(req.Endpoints, publish.Place{Network: net2, Endpoint: id})
	_, err = h.d.AddPorts(t.Context(), req)
	h.ok("publish for vpn", err)
	h.ok("connect to vpn", dial("192.0.2.2:9091"))
	h.await("answers", &h.replies, 2)
	h.wantNoLeak("with added ports")
	h.idle("added ports")
}

// clockOnly is the cluster of a host without overlay networks.
type clockOnly struct{ cluster }

func (clockOnly) Timestamp() uint64 { return 1 }

// TestEgressGatewayNetworkRefusesPolicy checks that SetPolicy refuses a policy on a network with an egress gateway, as
// CreateNetwork does.
func TestEgressGatewayNetworkRefusesPolicy(t *testing.T) {
	t.Parallel()
	h := newEgressGatewayHost(t)
	h.startVPN()
	h.d.cluster = clockOnly{}
	if err := h.d.SetPolicy(t.Context(), net1, policy.Policy{Closed: true}, NetworkDescription{}); err == nil || !strings.Contains(err.Error(), "conflicts with a policy") {
		t.Errorf("a closed policy: %v", err)
	}
	h.ok("an empty policy", h.d.SetPolicy(t.Context(), net1, policy.Policy{}, NetworkDescription{}))
	h.await("answers", &h.replies, 2)
	h.wantNoLeak("after the policies")
	h.idle("the policies")
}

func TestEgressGatewayKeepsPrecedenceOverHostVPN(t *testing.T) {
	t.Parallel()
	h := newEgressGatewayHost(t)
	h.startVPN()
	h.host.Exec("sh", "-ec", `ip link add vpn0 up type veth peer name vpn1; ip link set vpn1 up
		for f in -4 -6; do ip $f route add default dev vpn0 table 52; ip $f rule add table 52; done`)
	h.repair()
	h.idle("the start of the host's VPN")
	h.await("answers", &h.replies, 2)
	h.wantNoLeak("beside the host's VPN")
	if rules := strings.Split(h.host.Exec("ip", "rule"), "\n"); !strings.Contains(rules[2], "unreachable") {
		t.Errorf("the rules of the egress gateway are not the first: %q", rules)
	}
	for client, link := range map[string]string{"192.0.2.1": "lan0", "100.64.0.9": "vpn0"} {
		route := h.host.Exec("ip", "route", "get", client, "from", "10.1.0.1", "mark", "0x10000000")
		if !strings.Contains(route, "dev "+link) {
			t.Errorf("replies to %s do not leave by %s: %s", client, link, route)
		}
	}
}
