package driver

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/datapath"
	realkernel "github.com/weftnet/weft/internal/kernel"

	wire "github.com/docker/go-plugins-helpers/network"

	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/tiertest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// machine is a driver on a real kernel. Everything runs on the test's goroutine, which is in the test's network
// namespace.
type machine struct {
	t         testing.TB
	d         *Driver
	ipam      *ipamAnswers // ipam has the answers that d gets. Each start replaces it.
	kernel    *realkernel.Kernel
	nets, eps *store.Bolt
	faults    *faults   // faults is nil if no step is made to fail.
	now       time.Time // now is the fake time of the driver's last start.
	instance  string    // instance is "" for the default instance.
	ovsdb     string    // ovsdb is the socket of Open vSwitch, if the machine has one.

	routed routedGroups // routed is nil outside a cluster.
}

func newHost(tb testing.TB) *machine {
	tb.Helper()
	return newHostWith(tb, nil)
}

// newKillableHost returns a machine whose process can end at any step. drain does the work of Sweep.
func newKillableHost(t *testing.T) *machine {
	t.Helper()
	return newHostWith(t, &faults{})
}

func newHostWith(tb testing.TB, f *faults) *machine {
	tb.Helper()
	return newInstance(tb, "", f)
}

func newInstance(tb testing.TB, name string, f *faults) *machine {
	tb.Helper()
	dir := tb.TempDir()
	h := &machine{t: tb, faults: f, now: time.Now(), nets: openStore(tb, filepath.Join(dir, "weft.db")), eps: openStore(tb, filepath.Join(dir, "run.db"))}
	h.instance = name
	h.start()
	tb.Cleanup(func() { h.kernel.Close() })
	return h
}

func (h *machine) start() {
	h.t.Helper()
	// The proxies of published ports accept connections, but admit no client: their goroutines are not in the test's
	// namespace, and would connect to the container's address in the machine's network.
	nobody := func(netip.Addr, datapath.Proto, netip.AddrPort) bool { return false }
	k, err := realkernel.New(realkernel.Config{Instance: h.instance, Log: quiet(), OVSDB: h.ovsdb, Admits: nobody})
	if err != nil {
		h.t.Fatal(err)
	}
	h.kernel = k
	conf := withFakes(Config{Networks: h.nets, Endpoints: h.eps, Kernel: k, Backends: allBackends(), Host: k, Log: quiet()})
	conf.Links = k.Links
	conf.OnLinkPrefixes = k.OnLinkPrefixes
	if h.routed != nil {
		conf.RoutedGroups = h.routed
	}
	if h.faults != nil {
		conf.Networks, conf.Endpoints, conf.Kernel = faultyStore{h.nets, h.faults}, faultyStore{h.eps, h.faults}, killableKernel{k, h.faults}
	}
	h.ipam = conf.ipamAnswers
	h.d, err = conf.newDriver()
	if err != nil {
		h.t.Fatal(err)
	}
	// On an emulated or busy processor, a container's life cycle takes longer than the driver waits for an interrupted
	// engine. So the clock advances only at a restart, by a fixed amount.
	now := h.now.Add(time.Millisecond)
	h.now, h.d.started = now, now
	h.d.now = func() time.Time { return now }
	if err := h.d.Recover(h.t.Context()); err != nil {
		h.t.Fatal("recover:", err)
	}
	h.d.sweeping.Store(h.faults != nil)
}

// drain deletes the endpoints that calls have queued for Sweep.
func (h *machine) drain() {
	h.t.Helper()
	ctx, cancel := context.WithCancel(h.t.Context())
	cancel()
	if err := h.d.Sweep(ctx); err != nil {
		h.t.Error(err)
	}
	h.d.sweeping.Store(h.faults != nil)
}

func (h *machine) restart() {
	h.t.Helper()
	h.kernel.Close()
	h.start()
}

// endPlugin closes the plugin's sockets and waits until their ports are free: a process that another test is starting
// has a copy of every socket until it executes its program. Nothing else may listen in the namespace.
func (h *machine) endPlugin() {
	h.t.Helper()
	h.kernel.Close()
	waittest.For(h.t, "the ports are free", func() error {
		held, err := exec.CommandContext(h.t.Context(), "ss", "-Htuln").Output()
		if err == nil && len(bytes.TrimSpace(held)) > 0 {
			return fmt.Errorf("still held:\n%s", held)
		}
		return err
	})
}

// idle checks the invariant of every test: after any request, a reconciliation changes nothing.
func (h *machine) idle(after string) {
	h.t.Helper()
	lines, err := h.d.Reconcile(h.t.Context())
	if err != nil || len(lines) > 0 {
		h.t.Errorf("after %s, reconcile: %q, %v", after, lines, err)
	}
}

func (h *machine) ok(what string, err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatalf("%s: %v", what, err)
	}
	h.idle(what)
}

var realPorts = map[string]any{"com.docker.network.portmap": []any{
	map[string]any{"Proto": 6, "Port": 80, "HostIP": "", "HostPort": 8080, "HostPortEnd": 8080},
	map[string]any{"Proto": 17, "Port": 53, "HostIP": "127.0.0.1", "HostPort": 0, "HostPortEnd": 0},
}}

// TestBridgeLifeCycleSurvivesRestartsOnRealKernel runs a container's life cycle, with a plugin restart after each call,
// and a connection through the published port. It does not run in parallel: a process that another test is starting has
// a copy of every socket until it executes its program, and would hold the port that this test releases and publishes
// again.
func TestBridgeLifeCycleSurvivesRestartsOnRealKernel(t *testing.T) {
	for _, c := range []struct {
		name    string
		generic map[string]any
		foreign string
	}{
		{name: "default"},
		{name: "no icc", generic: map[string]any{"com.docker.network.bridge.enable_icc": "false"}},
		{name: "routed", generic: map[string]any{
			"com.docker.network.bridge.gateway_mode_ipv4": "routed", "com.docker.network.bridge.gateway_mode_ipv6": "routed",
		}},
		{name: "all elements", generic: map[string]any{"com.docker.network.bridge.gateway_mode_ipv4": "nat-unprotected",
			"com.docker.network.host_ipv6":                      "2001:db8::9",
			"com.docker.network.bridge.trusted_host_interfaces": "lo", "com.docker.network.bridge.name": "lan7", "mtu": "1400"}},
		{name: "egress none", generic: map[string]any{"egress": "none"}},
		{name: "existing", generic: map[string]any{"bridge": "br0"}, foreign: "br0"},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.name != "default" {
				tiertest.OnlyAll(t, "a variant of the default")
			}
			netnstest.Enter(t)
			runLifeCycle(t, c.generic, c.foreign)
		})
	}
}

// TestLANLifeCycleSurvivesRestartsOnRealKernel runs a container's life cycle on macvlan and ipvlan networks, with
// plugin restarts in between.
func TestLANLifeCycleSurvivesRestartsOnRealKernel(t *testing.T) {
	for _, c := range []struct {
		name  string
		needs []string
		// options has the network's options as key=value, separated by spaces.
		options string
	}{
		{"macvlan", nil, "mode=macvlan parent=lan0 host_access=true"},
		{"macvlan, ports", nil, "mode=macvlan parent=lan0 probe=false"},
		{"macvlan, internal", nil, "mode=macvlan parent=lan0 egress=none"},
		{"ipvlan", []string{"ipvlan"}, "mode=ipvlan parent=lan0 host_access=true"},
		{"ipvlan l3", []string{"ipvlan"}, "mode=ipvlan parent=lan0 ipvlan_mode=l3 host_access=true"},
		{"VLAN", []string{"vlan"}, "mode=macvlan parent=lan0.10 host_access=true"},
		{"QinQ", []string{"vlan", "ipvlan"}, "mode=ipvlan parent=lan0.10.20 host_access=true"},
	} {
		t.Run(c.name, func(t *testing.T) {
			if strings.HasPrefix(c.name, "macvlan, ") {
				tiertest.OnlyAll(t, "a variant of macvlan")
			}
			for _, kind := range c.needs {
				netnstest.Needs(t, kind)
			}
			netnstest.Enter(t)
			runIP(t, "link", "add", "lan0", "type", "veth", "peer", "name", "lan1")
			runIP(t, "addr", "add", "10.1.0.10/24", "dev", "lan0")
			runIP(t, "link", "set", "lan0", "up")
			runIP(t, "link", "set", "lan1", "up")
			generic := map[string]any{}
			for o := range strings.FieldsSeq(c.options) {
				k, v, _ := strings.Cut(o, "=")
				generic[k] = v
			}
			runLifeCycle(t, generic, "")
			runIP(t, "link", "show", "lan0")
		})
	}
}

func runLifeCycle(t *testing.T, generic map[string]any, foreign string) {
	t.Helper()
	here := netnstest.New(t) // This namespace stands for the container.
	if foreign != "" {
		runIP(t, "link", "add", foreign, "type", "bridge")
		runIP(t, "link", "set", foreign, "up")
		runIP(t, "addr", "add", "10.1.0.1/24", "dev", foreign)
	}
	h := newHost(t)
	ctx := t.Context()
	_, err := h.d.handleCreateNetwork(ctx, wire.CreateNetworkRequest{
		NetworkID: net1, Options: map[string]any{"com.docker.network.generic": generic},
		IPv4Data: []*wire.IPAMData{{Pool: "10.1.0.0/24", Gateway: "10.1.0.1/24"}},
		IPv6Data: []*wire.IPAMData{{Pool: "fd00:1::/64", Gateway: "fd00:1::1/64"}},
	})
	h.ok("CreateNetwork", err)
	_, err = h.d.handleCreateEndpoint(ctx, plugin.CreateEndpointRequest{NetworkID: net1, EndpointID: ep1,
		Interface: &wire.EndpointInterface{Address: "10.1.0.2/24", AddressIPv6: "fd00:1::2/64"}})
	h.ok("CreateEndpoint", err)
	h.restart()
	h.idle("restart after CreateEndpoint")
	joined, err := h.d.handleJoin(ctx, plugin.JoinRequest{NetworkID: net1, EndpointID: ep1, Options: realPorts})
	h.ok("Join", err)
	here.Take(joined.InterfaceName.SrcName, "eth0", netip.MustParsePrefix("10.1.0.2/24"), netip.MustParsePrefix("fd00:1::2/64"))
	h.idle("the engine's move")
	_, err = h.d.handleProgram(ctx, plugin.ProgramExternalRequest{NetworkID: net1, EndpointID: ep1, Options: realPorts})
	h.ok("Program", err)
	h.restart()
	h.idle("restart after Program")
	if joined.Gateway != "" && generic == nil {
		here.Gateway(netip.MustParseAddr(joined.Gateway))
		serve(t, here)
	}
	_, err = h.d.handleProgram(ctx, plugin.ProgramExternalRequest{NetworkID: net1, EndpointID: ep1, Options: realPorts})
	h.ok("Program again", err)
	_, err = h.d.handleRevoke(ctx, wire.RevokeExternalConnectivityRequest{NetworkID: net1, EndpointID: ep1})
	h.ok("Revoke", err)
	_, err = h.d.handleProgram(ctx, plugin.ProgramExternalRequest{NetworkID: net1, EndpointID: ep1, Options: realPorts})
	h.ok("Program after Revoke", err)
	if generic["parent"] != nil { // A container with NET_ADMIN may remove weft's mark, the link's group.
		here.Exec("ip", "link", "set", "eth0", "group", "0")
	}
	_, err = h.d.handleLeave(ctx, wire.LeaveRequest{NetworkID: net1, EndpointID: ep1})
	h.ok("Leave", err)
	here.Return("eth0", joined.InterfaceName.SrcName) // Moving the interface back to the host fails if Leave has deleted it.
	h.idle("the engine's move back")
	_, err = h.d.handleDeleteEndpoint(ctx, wire.DeleteEndpointRequest{NetworkID: net1, EndpointID: ep1})
	h.ok("DeleteEndpoint", err)
	if present, err := h.kernel.Present(joined.InterfaceName.SrcName); present || err != nil {
		t.Errorf("after DeleteEndpoint %s is there: %t, %v", joined.InterfaceName.SrcName, present, err)
	}
	h.restart()
	h.idle("restart after DeleteEndpoint")
	_, err = h.d.handleDeleteNetwork(ctx, wire.DeleteNetworkRequest{NetworkID: net1})
	h.ok("DeleteNetwork", err)
	left, err := h.kernel.Owned(ctx)
	left.Forward4, left.Forward6 = false, false
	if err != nil || !left.Empty() {
		t.Errorf("left: %s, %v", left, err)
	}
}

// silence is how long a test listens for a reply that must not come.
const silence = 300 * time.Millisecond

// patience returns how long to wait for a reply: long if one is expected, short if the packets are to be dropped.
func patience(expected bool) time.Duration {
	if expected {
		return waittest.Timeout
	}
	return silence
}

// dialTCP opens a connection in the goroutine's namespace and closes it. from is a local address, or "".
func dialTCP(ctx context.Context, from, to string, expected bool) error {
	d := net.Dialer{Timeout: patience(expected), LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
	c, err := d.DialContext(ctx, "tcp", to)
	if errors.Is(err, syscall.ECONNRESET) { // The handshake succeeded: a proxy then resets clients that it does not admit.
		return nil
	}
	if err != nil {
		return err
	}
	return c.Close()
}

// connection is a TCP connection to try.
type connection struct {
	from *netnstest.NS
	to   string
}

// wantReached tries connections in parallel and checks that all succeed, or none.
func wantReached(tb testing.TB, when string, want bool, tries ...connection) {
	tb.Helper()
	var wg sync.WaitGroup
	for _, x := range tries {
		wg.Go(func() {
			var err error
			x.from.Do(func() { err = dialTCP(tb.Context(), "", x.to, want) })
			if got := err == nil; got != want {
				tb.Errorf("%s, %s: reached %t, want %t: %v", when, x.to, got, want, err)
			}
		})
	}
	wg.Wait()
}

// runIP runs ip in the goroutine's namespace.
func runIP(t *testing.T, arg ...string) {
	t.Helper()
	if out, err := exec.CommandContext(t.Context(), "ip", arg...).CombinedOutput(); err != nil {
		t.Fatalf("ip %v: %v: %s", arg, err, out)
	}
}

// serve connects through the published port from the host itself, but not from [::1]: the proxy's
// goroutines are not in the test's namespace.
func serve(t *testing.T, container *netnstest.NS) {
	t.Helper()
	var l net.Listener
	container.Do(func() {
		var err error
		if l, err = (&net.ListenConfig{}).Listen(t.Context(), "tcp", "[::]:80"); err != nil {
			t.Fatal(err)
		}
	})
	defer func() { _ = l.Close() }()
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			_, _ = io.WriteString(c, "hello from "+c.RemoteAddr().String())
			_ = c.Close()
		}
	}()
	for _, at := range []string{"127.0.0.1:8080", "10.1.0.1:8080", "[fd00:1::1]:8080"} {
		c, err := (&net.Dialer{Timeout: waittest.Timeout}).DialContext(t.Context(), "tcp", at)
		if err != nil {
			t.Errorf("%s: %v", at, err)
			continue
		}
		_ = c.SetDeadline(time.Now().Add(waittest.Timeout))
		b, err := io.ReadAll(c)
		if err != nil || !strings.Contains(string(b), "10.1.0.1") && !strings.Contains(string(b), "[fd00:1::1]") {
			t.Errorf("%s answered %q, %v", at, b, err)
		}
		_ = c.Close()
	}
}
