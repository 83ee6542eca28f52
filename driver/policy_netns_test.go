package driver

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	wire "github.com/docker/go-plugins-helpers/network"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	realkernel "github.com/weftnet/weft/internal/kernel"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// testPeer is a source or destination of test traffic: a container, the host, or another machine.
type testPeer struct {
	name   string
	ns     *netnstest.NS
	v4, v6 string
}

// listen serves TCP ports 80 and 81 and UDP ports 53 and 54 until the test ends.
func (s testPeer) listen(t *testing.T) {
	t.Helper()
	for _, port := range []string{"80", "81"} {
		var l net.Listener
		var err error
		s.ns.Do(func() { l, err = (&net.ListenConfig{}).Listen(t.Context(), "tcp", "[::]:"+port) })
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
				_, _ = c.Write([]byte("x"))
				_ = c.Close()
			}
		}()
	}
	for _, port := range []string{"53", "54"} {
		var l net.PacketConn
		var err error
		s.ns.Do(func() { l, err = (&net.ListenConfig{}).ListenPacket(t.Context(), "udp", "[::]:"+port) })
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = l.Close() })
		go func() {
			b := make([]byte, 16)
			for {
				n, from, err := l.ReadFrom(b)
				if err != nil {
					return
				}
				_, _ = l.WriteTo(b[:n], from)
			}
		}()
	}
}

// reaches reports whether the destination replies. If no reply is expected, it uses a short timeout.
func (s testPeer) reaches(t *testing.T, proto, at string, expected bool) (ok bool) {
	t.Helper()
	host, _, _ := net.SplitHostPort(at)
	mine := s.v4
	if strings.Contains(host, ":") {
		mine = s.v6
	}
	try := func() error {
		if proto == "icmp" {
			_, err := s.ns.Output("busybox", "ping", "-c", "1", "-W", "1", "-I", mine, host)
			return err
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		timeout := patience(expected)
		d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(mine)}}
		d.Control = func(string, string, syscall.RawConn) error { // With Dialer.Timeout, a slow machine might send no SYN.
			time.AfterFunc(timeout, cancel)
			return nil
		}
		if proto == "udp" {
			timeout, d = patience(false), net.Dialer{LocalAddr: &net.UDPAddr{IP: net.ParseIP(mine)}}
		}
		c, err := d.DialContext(ctx, proto, at)
		if err != nil {
			return err
		}
		defer func() { _ = c.Close() }()
		if !echoes(c, timeout) {
			return errors.New("no reply")
		}
		return nil
	}
	s.ns.Do(func() {
		if expected && proto != "tcp" { // Retry UDP and ICMP, because datagrams may be lost.
			ok = waittest.Poll(try) == nil
		} else {
			ok = try() == nil
		}
	})
	return ok
}

// policed is a host with one network and containers in groups.
type policed struct {
	*machine
	all map[string]testPeer
}

func newPoliced(t *testing.T, options map[string]any, groups map[string]string) policed {
	t.Helper()
	host := netnstest.Enter(t)
	runIP(t, "link", "set", "lo", "up")
	outside := netnstest.New(t)
	runIP(t, "link", "add", "lan0", "type", "veth", "peer", "name", "lan1")
	runIP(t, "addr", "add", "192.168.9.1/24", "dev", "lan0")
	runIP(t, "addr", "add", "fd00:9::1/64", "dev", "lan0", "nodad")
	runIP(t, "link", "set", "lan0", "up")
	outside.Take("lan1", "eth0", netip.MustParsePrefix("192.168.9.2/24"), netip.MustParsePrefix("fd00:9::2/64"))
	outside.Gateway(netip.MustParseAddr("192.168.9.1"))
	outside.Gateway(netip.MustParseAddr("fd00:9::1"))
	outside.Exec("ip", "addr", "add", "8.8.8.8/32", "dev", "lo")
	outside.Exec("ip", "-6", "addr", "add", "2a00::8/128", "dev", "lo")
	runIP(t, "route", "add", "8.8.8.8", "via", "192.168.9.2")
	runIP(t, "-6", "route", "add", "2a00::8", "via", "fd00:9::2")
	p := policed{newHost(t), map[string]testPeer{
		"host":     {"host", host, "10.1.0.1", "fd00:1::1"},
		"lan":      {"lan", outside, "192.168.9.2", "fd00:9::2"},
		"internet": {"internet", outside, "8.8.8.8", "2a00::8"},
	}}
	_, err := p.d.handleCreateNetwork(t.Context(), wire.CreateNetworkRequest{
		NetworkID: net1, Options: map[string]any{"com.docker.network.generic": options},
		IPv4Data: []*wire.IPAMData{{Pool: "10.1.0.0/24", Gateway: "10.1.0.1/24"}},
		IPv6Data: []*wire.IPAMData{{Pool: "fd00:1::/64", Gateway: "fd00:1::1/64"}},
	})
	p.ok("CreateNetwork", err)
	names := []string{}
	for name := range groups {
		names = append(names, name)
	}
	slices.Sort(names)
	for i, name := range names {
		p.add(t, name, groups[name], i+10)
	}
	p.all["host"].listen(t)
	p.all["lan"].listen(t)
	return p
}

// add starts a container.
func (p policed) add(t *testing.T, name, groups string, n int) {
	t.Helper()
	s := testPeer{name, netnstest.New(t), fmt.Sprintf("10.1.0.%d", n), fmt.Sprintf("fd00:1::%d", n)}
	ep := strings.Repeat(fmt.Sprintf("%02d", n), 32)
	options := map[string]any{}
	if groups != "" {
		options["group"] = groups
	}
	_, err := p.d.handleCreateEndpoint(t.Context(), plugin.CreateEndpointRequest{NetworkID: net1, EndpointID: ep, Options: options,
		Interface: &wire.EndpointInterface{Address: s.v4 + "/24", AddressIPv6: s.v6 + "/64"}})
	p.ok("CreateEndpoint", err)
	joined, err := p.d.handleJoin(t.Context(), plugin.JoinRequest{NetworkID: net1, EndpointID: ep, SandboxKey: sandboxKey + ep})
	p.ok("Join", err)
	s.ns.Take(joined.InterfaceName.SrcName, "eth0", netip.MustParsePrefix(s.v4+"/24"), netip.MustParsePrefix(s.v6+"/64"))
	s.ns.Gateway(netip.MustParseAddr("10.1.0.1"))
	s.ns.Gateway(netip.MustParseAddr("fd00:1::1"))
	_, err = p.d.handleProgram(t.Context(), plugin.ProgramExternalRequest{NetworkID: net1, EndpointID: ep})
	p.ok("Program", err)
	s.listen(t)
	p.all[name] = s
}

// matrix probes each source, destination and port by IPv4 and IPv6. Only the combinations in want, such as "web db tcp
// 80", may succeed.
func (p policed) matrix(t *testing.T, from, to []string, want ...string) {
	t.Helper()
	var wg sync.WaitGroup
	for _, a := range from {
		for _, b := range to {
			if a == b || p.all[a].ns == p.all[b].ns {
				continue
			}
			for _, what := range []string{"tcp 80", "tcp 81", "udp 53", "udp 54", "icmp 0"} {
				proto, port, _ := strings.Cut(what, " ")
				cell := a + " " + b + " " + what
				expected := slices.ContainsFunc(want, func(w string) bool { return w == cell || w == a+" "+b || w == a+" "+b+" "+proto })
				for _, addr := range []string{p.all[b].v4, p.all[b].v6} {
					wg.Go(func() {
						if got := p.all[a].reaches(t, proto, net.JoinHostPort(addr, port), expected); got != expected {
							t.Errorf("%s at %s: got %t, want %t", cell, addr, got, expected)
						}
					})
				}
			}
		}
	}
	wg.Wait()
}

// TestPolicyAllowsOnlyListedTraffic probes each pair of source and destination under a closed policy.
func TestPolicyAllowsOnlyListedTraffic(t *testing.T) {
	t.Parallel()
	p := newPoliced(t, map[string]any{
		"policy": "closed",
		"com.docker.network.bridge.gateway_mode_ipv4": "nat-unprotected", "com.docker.network.bridge.gateway_mode_ipv6": "nat-unprotected",
		"allow": "web -> api tcp 80; api,ops -> db tcp 81 udp 53; * -> web icmp; lan 192.168.9.0/24,fd00:9::/64 -> web tcp 80; " +
			"internet -> api udp; host -> web tcp 81; web -> internet tcp 80; ops -> host udp 54",
		"deny": "10.0.0.0/8 -> web; ops -> db udp",
	}, map[string]string{"web": "web", "api": "api", "db": "db", "both": "api,ops", "plain": ""})
	containers := []string{"web", "api", "db", "both", "plain"}
	p.matrix(t, containers, containers,
		"web api tcp 80", "web both tcp 80",
		"api db tcp 81", "both db tcp 81", "api db udp 53",
		"api web icmp", "db web icmp", "both web icmp", "plain web icmp")
	outside := []string{"host", "lan", "internet"}
	p.matrix(t, outside, containers, "host web tcp 81", "lan web tcp 80", "internet api udp", "internet both udp")
	p.matrix(t, containers, outside, "web internet tcp 80", "both host udp 54",
		// Pings and DNS queries to the gateway are always allowed.
		"web host icmp", "api host icmp", "db host icmp", "both host icmp", "plain host icmp",
		"web host udp 53", "api host udp 53", "db host udp 53", "both host udp 53", "plain host udp 53")
	p.neverOpen(t)
}

// neverOpen sends forbidden traffic continuously while the plugin restarts and containers with new groups start.
func (p policed) neverOpen(t *testing.T) {
	t.Helper()
	denied := countDatagrams(t, p.all["db"], "99")
	allowed := countDatagrams(t, p.all["db"], "98")
	end := make(chan struct{})
	var senders sync.WaitGroup
	for from, port := range map[string]string{"plain": "99", "host": "99", "web": "99", "api": "98"} {
		var c net.Conn
		var err error
		p.all[from].ns.Do(func() { c, err = (&net.Dialer{}).DialContext(t.Context(), "udp", p.all["db"].v4+":"+port) })
		if err != nil {
			t.Fatal(err)
		}
		senders.Go(func() {
			defer func() { _ = c.Close() }()
			for {
				select {
				case <-end:
					return
				case <-time.After(time.Millisecond): // Each sender sends one datagram per millisecond.
					_, _ = c.Write([]byte("x"))
				}
			}
		})
	}
	p.restart()
	p.add(t, "new", "api,db,web", 40)
	p.restart()
	p.set(t, "policy=closed\nallow api -> db udp 98\nallow web -> db icmp\n")
	p.add(t, "newer", "ops,web", 41)
	start := allowed.Load()
	err := waittest.Poll(func() error {
		if allowed.Load() == start {
			return errors.New("no allowed packet passes")
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
	close(end)
	senders.Wait()
	if n := denied.Load(); n != 0 {
		t.Errorf("%d packets passed that no rule allows", n)
	}
}

// set replaces the network's policy.
func (p policed) set(t *testing.T, text string) {
	t.Helper()
	now, err := policy.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	p.ok("a new policy", p.d.setPolicyLocked(t.Context(), p.d.networks[net1], record.PolicyChange{Policy: now, Set: 1}, NetworkDescription{}))
}

// TestPolicyChangeEndsForbiddenConnections checks that an open connection ends when the rule that allowed it is
// removed. Connections that are still allowed continue.
func TestPolicyChangeEndsForbiddenConnections(t *testing.T) {
	t.Parallel()
	for name, rules := range map[string][2]string{
		"closed": {"policy=closed\nallow web -> api tcp\nallow api -> web tcp 82", "policy=closed\nallow api -> web tcp 82"},
		"open":   {"policy=open\ndeny web -> api udp", "policy=open\ndeny web -> api tcp"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := newPoliced(t, map[string]any{"policy": "closed"}, map[string]string{"web": "web", "api": "api"})
			p.set(t, rules[0])
			ends := p.talk(t, "web", "api", 0, 82)
			goesOn := p.talk(t, "api", "web", 0, 82)
			for _, c := range []net.Conn{ends, goesOn} {
				if !echoes(c, waittest.Timeout) {
					t.Fatal("nothing passes before the change")
				}
			}
			p.set(t, rules[1])
			if echoes(ends, silence) {
				t.Error("a connection goes on that no rule allows any more")
			}
			if !echoes(goesOn, waittest.Timeout) {
				t.Error("a connection ended that is still allowed")
			}
		})
	}
}

// TestPolicyKnowsWhichSideOpenedConnection checks that the rules know which side opened a connection, whatever its
// ports are.
func TestPolicyKnowsWhichSideOpenedConnection(t *testing.T) {
	t.Parallel()
	p := newPoliced(t, map[string]any{"policy": "closed"}, map[string]string{"web": "web", "api": "api"})
	for n, rules := range [][2]string{
		{"policy=open\ndeny api -> web", "policy=open\ndeny web -> api"},
		{"policy=closed\nallow web -> api", "policy=closed\nallow api -> web tcp 1024-39999,50000-65535"},
	} {
		p.set(t, rules[0])
		all := map[string]net.Conn{}
		for _, from := range []int{20000 + 2*n, 40000 + 2*n} {
			for i, to := range []int{82, 50051} {
				from := from + i
				c := p.talk(t, "web", "api", from, to)
				if !echoes(c, waittest.Timeout) {
					t.Errorf("%q closes a connection from port %d to %d", rules[0], from, to)
				}
				all[fmt.Sprintf("%d to %d", from, to)] = c
			}
		}
		p.set(t, rules[1])
		var wg sync.WaitGroup
		for ports, c := range all {
			wg.Go(func() {
				if echoes(c, silence) {
					t.Errorf("%q leaves open a connection from port %s", rules[1], ports)
				}
			})
		}
		wg.Wait()
	}
}

// TestPolicyKeepsUDPFlowOpenWhileRepliesArrive checks that UDP replies pass for as long as they keep coming, although
// the client sends no further request.
func TestPolicyKeepsUDPFlowOpenWhileRepliesArrive(t *testing.T) {
	t.Parallel()
	p := newPoliced(t, map[string]any{"policy": "closed", "allow": "web -> api udp"}, map[string]string{"web": "web", "api": "api"})
	for i, at := range []string{p.all["api"].v4, p.all["api"].v6} {
		var server net.PacketConn
		var client net.Conn
		var err error
		p.all["api"].ns.Do(func() {
			server, err = (&net.ListenConfig{}).ListenPacket(t.Context(), "udp", net.JoinHostPort(at, "99"))
		})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = server.Close() }()
		p.all["web"].ns.Do(func() { client, err = (&net.Dialer{}).DialContext(t.Context(), "udp", net.JoinHostPort(at, "99")) })
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = client.Close() }()
		b := make([]byte, 9)
		var from net.Addr
		waittest.For(t, "the question arrives", func() error { // A container's first datagrams may be lost.
			_, _ = client.Write([]byte("x"))
			_ = server.SetReadDeadline(time.Now().Add(silence))
			_, from, err = server.ReadFrom(b)
			return err
		})
		set := []string{"asked_lately4", "asked_lately6"}[i]
		// Flushing the tracked flows simulates that they have expired after a minute.
		if _, err := commandOutput(t, "nft", "flush", "set", "bridge", "weft", set); err != nil {
			t.Fatal(err)
		}
		_ = client.SetReadDeadline(time.Now().Add(waittest.Timeout))
		if _, err := server.WriteTo([]byte("y"), from); err != nil {
			t.Fatal(err)
		}
		if _, err := client.Read(b); err != nil {
			t.Fatal(err)
		}
		if out, err := commandOutput(t, "nft", "list", "set", "bridge", "weft", set); err != nil || !strings.Contains(out, ". 99 ") {
			t.Errorf("after an answer, %s does not have the question: %s %v", set, out, err)
		}
	}
}

// talk connects to a TCP echo port of a container.
func (p policed) talk(t *testing.T, from, to string, fromPort, toPort int) (c net.Conn) {
	t.Helper()
	var l net.Listener
	var err error
	at := net.JoinHostPort(p.all[to].v4, fmt.Sprint(toPort))
	p.all[to].ns.Do(func() { l, err = (&net.ListenConfig{}).Listen(t.Context(), "tcp", at) })
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		// Close alone may not free the port: a child that another test has just forked has a copy of the socket.
		if raw, err := l.(*net.TCPListener).SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { _ = syscall.Shutdown(int(fd), syscall.SHUT_RD) })
		}
		_ = l.Close()
	}()
	p.all[from].ns.Do(func() {
		c, err = (&net.Dialer{Timeout: waittest.Timeout, LocalAddr: &net.TCPAddr{Port: fromPort}}).DialContext(t.Context(), "tcp", at)
	})
	if err != nil {
		t.Fatal(err)
	}
	s, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = c.Close(), s.Close() })
	go func() { _, _ = io.Copy(s, s) }()
	return c
}

func echoes(c net.Conn, patience time.Duration) bool {
	_, _ = c.Write([]byte("x"))
	_ = c.SetReadDeadline(time.Now().Add(patience))
	n, _ := c.Read(make([]byte, 1))
	return n == 1
}

// TestPublishedPortDoesNotBypassPolicy checks that a published port does not bypass the policy, wherever the client is.
func TestPublishedPortDoesNotBypassPolicy(t *testing.T) {
	t.Parallel()
	p := newPoliced(t, map[string]any{
		"policy": "closed", "allow": "api -> web tcp 80; host -> web tcp 80",
	}, map[string]string{"web": "web", "api": "api", "db": "db"})
	_, err := p.d.handleProgram(t.Context(), plugin.ProgramExternalRequest{NetworkID: net1, EndpointID: strings.Repeat("12", 32), Options: realPorts})
	p.ok("Program", err)
	at := func(a string) string { return net.JoinHostPort(a, "8080") }
	for _, a := range []string{p.all["host"].v4, p.all["host"].v6, "192.168.9.1", "fd00:9::1"} {
		for from, want := range map[string]bool{"api": true, "db": false, "host": true, "lan": false} {
			if got := p.all[from].reaches(t, "tcp", at(a), want); got != want {
				t.Errorf("%s at %s: got %t, want %t", from, a, got, want)
			}
		}
	}
	p.set(t, "policy=closed\nallow lan -> web tcp 80")
	for from, want := range map[string]bool{"api": false, "host": true, "lan": true, "internet": false} {
		if got := p.all[from].reaches(t, "tcp", at("192.168.9.1"), want); got != want {
			t.Errorf("with another policy, %s: got %t, want %t", from, got, want)
		}
	}
}

// BenchmarkPolicyChange measures kernel updates for a policy with a thousand rules: adding and removing one container
// among others, and adding and removing one rule that covers a 32nd of the containers.
func BenchmarkPolicyChange(b *testing.B) {
	netnstest.Enter(b)
	var text strings.Builder
	text.WriteString("policy=closed\n")
	for i := range 1000 {
		fmt.Fprintf(&text, "allow g%d -> g%d tcp %d\n", i%32, i/32, 1000+i)
	}
	parse := func(text string) *policy.Table {
		p, err := policy.Parse(text)
		if err != nil {
			b.Fatal(err)
		}
		return policy.NewTable(p, policy.Place{Bridge: "br"})
	}
	table, stricter := parse(text.String()), parse(text.String()+"deny g1 -> g0 tcp 22\n")
	elementsOf := func(t *policy.Table, n int) []datapath.Element {
		return t.Container(policy.Container{
			Port:   fmt.Sprint("p", n),
			Addrs:  []netip.Prefix{netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 1, byte(n >> 8), byte(n)}), 16)},
			Groups: []string{fmt.Sprint("g", n%32)},
		})
	}
	k, err := realkernel.New(realkernel.Config{Log: quiet()})
	if err != nil {
		b.Fatal(err)
	}
	defer k.Close()
	swap := func(b *testing.B, add, remove []datapath.Element) {
		b.Helper()
		if err := k.Exchange(b.Context(), add, remove); err != nil {
			b.Fatal(err)
		}
	}
	have := 0
	for _, others := range []int{10, 1000} {
		for ; have < others; have++ {
			swap(b, elementsOf(table, have), nil)
		}
		b.Run(fmt.Sprint("a container beside ", others), func(b *testing.B) {
			for b.Loop() {
				swap(b, elementsOf(table, 5000), nil)
				swap(b, nil, elementsOf(table, 5000))
			}
		})
		b.Run(fmt.Sprint("a rule for ", others), func(b *testing.B) {
			for b.Loop() {
				var before, after []datapath.Element
				for i := range others {
					before, after = append(before, elementsOf(table, i)...), append(after, elementsOf(stricter, i)...)
				}
				swap(b, after, before)
				swap(b, before, after)
			}
		})
	}
}
