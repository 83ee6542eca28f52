package kernel

import (
	"fmt"
	"net"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// connects reports whether a TCP connection from one container to a port of the other carries a
// line in both directions.
func connects(t *testing.T, from, to *netnstest.NS, addr string, limit time.Duration) bool {
	t.Helper()
	var l net.Listener
	to.Do(func() {
		var err error
		if l, err = new(net.ListenConfig).Listen(t.Context(), "tcp", net.JoinHostPort(addr, "0")); err != nil {
			t.Fatal(err)
		}
	})
	defer func() { _ = l.Close() }()
	go func() {
		c, err := l.Accept()
		if err != nil {
			return // the listener was closed before a client connected
		}
		defer func() { _ = c.Close() }()
		b := make([]byte, 4)
		if _, err := c.Read(b); err == nil {
			_, _ = c.Write(b)
		}
	}()
	ok := false
	from.Do(func() {
		c, err := (&net.Dialer{Timeout: limit}).DialContext(t.Context(), "tcp", l.Addr().String())
		if err != nil {
			return
		}
		defer func() { _ = c.Close() }()
		_ = c.SetDeadline(time.Now().Add(waittest.Timeout))
		b := make([]byte, 4)
		_, werr := c.Write([]byte("weft"))
		_, rerr := c.Read(b)
		ok = werr == nil && rerr == nil && string(b) == "weft"
	})
	return ok
}

// addNeighbor gives a container a permanent neighbor entry for container n. ARP and NDP would need the bridge, from
// which the test removes the container.
func (e *tunnelEnd) addNeighbor(n int) {
	e.container.Exec("sh", "-ec", fmt.Sprintf(`
		ip neigh replace 10.7.0.%d lladdr %s dev eth0 nud permanent
		ip neigh replace fd07::%[1]d lladdr %[2]s dev eth0 nud permanent`, n, mac(byte(n))))
}

// Frames for MAC addresses in the fast path's maps do not need the bridge, in either direction. All other frames pass
// through the bridge.
func TestFastPathBypassesBridgeBetweenHosts(t *testing.T) {
	t.Parallel()
	for _, v6 := range []bool{false, true} {
		t.Run(vtep(1, v6).String(), func(t *testing.T) {
			a, b := tunnelled(t, v6, 1500)
			a.addNeighbor(2)
			b.addNeighbor(1)
			try := func(when string, want bool) {
				t.Helper()
				for _, addr := range []string{"10.7.0.2", "fd07::2"} {
					limit := silence
					if want {
						limit = waittest.Timeout
					}
					if got := connects(t, a.container, b.container, addr, limit); got != want {
						t.Errorf("%s: %s reached: %t, want %t", when, addr, got, want)
					}
				}
			}
			try("with both", true)
			// A container that is not on its bridge can be reached only through the fast path.
			for _, e := range []*tunnelEnd{a, b} {
				e.host.Exec("ip", "link", "set", "wfv0", "nomaster")
			}
			try("off the bridges", true)
			for _, missing := range a.state.FastPaths[1:] {
				a.host.Do(func() { remove(t, a.k, datapath.State{FastPaths: []datapath.FastPath{missing}}) })
				try("without "+missing.String(), false)
				a.host.Do(func() { ensure(t, a.k, datapath.State{FastPaths: a.state.FastPaths}) })
			}
			try("with all again", true)
			for _, e := range []*tunnelEnd{a, b} {
				e.host.Exec("ip", "link", "set", "wfv0", "master", "wfb0")
			}
			for _, missing := range a.state.FastPaths[1:] {
				a.host.Do(func() { remove(t, a.k, datapath.State{FastPaths: []datapath.FastPath{missing}}) })
				try("by the bridge, without "+missing.String(), true)
				a.host.Do(func() { ensure(t, a.k, datapath.State{FastPaths: a.state.FastPaths}) })
			}
			a.wantState(t)
			b.wantState(t)
		})
	}
}

// Frames between containers of one host do not need the bridge either.
func TestFastPathBypassesBridgeOnOneHost(t *testing.T) {
	t.Parallel()
	k, host := newKernel(t)
	s := overlay(1, false, 1400)
	second := datapath.FastPath{Tunnel: "wfx0", Link: "wfv3", MAC: mac(3)}
	s.Veths = append(s.Veths, datapath.Veth{Name: "wfv3", Peer: "wfc3", Master: "wfb0", MTU: 1400, PeerMAC: mac(3)})
	s.FastPaths = append(s.FastPaths, datapath.FastPath{Tunnel: "wfx0", Link: "wfv3"}, second)
	ensure(t, k, s)
	ends := map[int]*tunnelEnd{1: {host: host, container: netnstest.New(t)}, 3: {host: host, container: netnstest.New(t)}}
	for n, e := range ends {
		e.container.Take([]string{"", "wfc0", "", "wfc3"}[n], "eth0", prefix(fmt.Sprintf("10.7.0.%d/24", n)))
		e.container.Exec("ip", "neigh", "replace", fmt.Sprintf("10.7.0.%d", 4-n), "lladdr", mac(byte(4-n)).String(), "dev", "eth0", "nud", "permanent")
		awaitLinkUp(t, e.container, "eth0")
	}
	host.Exec("sh", "-ec", "ip link set wfv0 nomaster; ip link set wfv3 nomaster")
	if !connects(t, ends[1].container, ends[3].container, "10.7.0.3", waittest.Timeout) {
		t.Error("not reached past the bridge")
	}
	remove(t, k, datapath.State{FastPaths: []datapath.FastPath{second}})
	if connects(t, ends[1].container, ends[3].container, "10.7.0.3", silence) {
		t.Error("reached without a fast path, although the bridge has no ports")
	}
}

// A container cannot reach containers of another network, whatever MAC address it sends to.
func TestFastPathKeepsNetworksIsolated(t *testing.T) {
	t.Parallel()
	a, b := tunnelled(t, false, 1500)
	other := netnstest.New(t)
	a.host.Do(func() {
		ensure(t, a.k, datapath.State{
			Bridges: []datapath.Bridge{{Name: "wfb1", MAC: datapath.MAC{2, 0, 0, 0, 1, 9}, MTU: 1450, NoSnooping: true}},
			VXLANs: []datapath.VXLAN{{
				Name: "wfx1", Master: "wfb1", VNI: 9, Port: 4789, Local: vtep(1, false), MTU: 1450, MAC: datapath.MAC{2, 0, 0, 0, 2, 9},
			}},
			Veths:     []datapath.Veth{{Name: "wfv1", Peer: "wfc1", Master: "wfb1", MTU: 1450, PeerMAC: mac(9)}},
			FastPaths: []datapath.FastPath{{Tunnel: "wfx1", Link: "wfx1"}, {Tunnel: "wfx1", Link: "wfv1"}, {Tunnel: "wfx1", Link: "wfv1", MAC: mac(9)}},
		})
		other.Take("wfc1", "eth0", prefix("10.7.0.9/24"))
	})
	awaitLinkUp(t, other, "eth0")
	other.Exec("ip", "neigh", "replace", "10.7.0.2", "lladdr", mac(2).String(), "dev", "eth0", "nud", "permanent")
	heard := capture(t, b.container, "host 10.7.0.9")
	if connects(t, other, b.container, "10.7.0.2", silence) {
		t.Error("reached from another network")
	}
	if got := heard(0); got != "" {
		t.Errorf("heard from another network: %s", got)
	}
}

// Fast path entries of links that were deleted, or that vanished with their container, are found and removed.
func TestFastPathEntriesOfDeletedLinksAreRemoved(t *testing.T) {
	k, host := newKernel(t)
	s := overlay(1, false, 1400)
	ensure(t, k, s)
	host.Exec("ip", "link", "del", "wfv0")
	rest := s
	rest.Veths, rest.FastPaths = nil, s.FastPaths[:2]
	stray := owned(t, k).Minus(rest)
	if len(stray.FastPaths) == 0 {
		t.Error("nothing is seen of the container's fast paths")
	}
	remove(t, k, stray)
	wantState(t, k, rest)
	// Delete the tunnel's links and chain, but leave its fast path maps.
	host.Exec("sh", "-ec", "nft delete chain netdev weft wfx0; ip link del wfx0; ip link del wfb0")
	stray = owned(t, k)
	remove(t, k, stray)
	wantState(t, k, datapath.State{})
	if got := host.Exec("nft", "list", "tables", "netdev"); got != "" {
		t.Errorf("left behind: %s", got)
	}
}

// nft lists the fast path's table as intended, and can read its own listing.
func TestFastPathTableSurvivesNftSaveAndRestore(t *testing.T) {
	k, host := newKernel(t)
	s := overlay(1, false, 1400)
	ensure(t, k, s)
	got := host.Exec("nft", "list", "table", "netdev", "weft")
	for _, want := range []string{
		"elements = { 02:42:00:00:00:01 : \"wfv0\" }",
		"elements = { 02:42:00:00:00:02 : \"wfx0\" }",
		"type filter hook ingress device \"wfv0\" priority filter; policy accept;",
		"ether saddr != 02:42:00:00:00:01 accept",
		"ip saddr != 10.7.0.1 accept",
		"ip6 saddr != fd07::1 accept",
		"ip6 nexthdr != 6-17 accept",
		"udp dport 68 accept",
		"icmp type redirect accept",
		"meta l4proto != ipv6-icmp fwd to ether daddr map @away_wfx0",
		"meta l4proto != ipv6-icmp fwd to ether daddr map @here_wfx0",
	} {
		if !strings.Contains(got, want) {
			t.Errorf("lacks %q:\n%s", want, got)
		}
	}
	saved := filepath.Join(t.TempDir(), "saved")
	host.Exec("sh", "-ec", "nft list table netdev weft >"+saved+"; nft delete table netdev weft; nft -f "+saved)
	wantState(t, k, s)
}

func TestFastPathKeyIdentifiesHookOrMapEntry(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		a, b datapath.FastPath
		same bool
	}{
		{datapath.FastPath{Tunnel: "x", Link: "v"}, datapath.FastPath{Link: "v", Altered: true}, true},
		{datapath.FastPath{Tunnel: "x", Link: "v"}, datapath.FastPath{Tunnel: "x", Link: "x"}, false},
		{datapath.FastPath{Tunnel: "x", Link: "v", MAC: mac(1)}, datapath.FastPath{Tunnel: "x", MAC: mac(1)}, true},
		{datapath.FastPath{Tunnel: "x", Link: "v", MAC: mac(1)}, datapath.FastPath{Tunnel: "x", Link: "x", MAC: mac(1)}, false},
		{datapath.FastPath{Tunnel: "x", Link: "x", MAC: mac(1)}, datapath.FastPath{Tunnel: "y", Link: "y", MAC: mac(1)}, false},
	} {
		if got := c.a.Key() == c.b.Key(); got != c.same {
			t.Errorf("%+v and %+v are one: %t, want %t", c.a, c.b, got, c.same)
		}
	}
}

// BenchmarkFastPathEnsureAndRemove measures what the fast path adds to the start and stop of a container.
func BenchmarkFastPathEnsureAndRemove(b *testing.B) {
	k, _ := newKernel(b)
	s := overlay(1, false, 1400)
	ensure(b, k, s)
	for i := range 1000 {
		s.FastPaths = append(s.FastPaths, datapath.FastPath{Tunnel: "wfx0", Link: "wfx0", MAC: datapath.MAC{2, 1, 0, 0, byte(i >> 8), byte(i)}})
	}
	ensure(b, k, datapath.State{FastPaths: s.FastPaths})
	ours := datapath.State{FastPaths: s.FastPaths[2:4]}
	var made, gone time.Duration
	for b.Loop() {
		start := time.Now()
		remove(b, k, ours)
		gone += time.Since(start)
		start = time.Now()
		ensure(b, k, ours)
		made += time.Since(start)
	}
	b.ReportMetric(float64(made.Microseconds())/float64(b.N), "us/ensure")
	b.ReportMetric(float64(gone.Microseconds())/float64(b.N), "us/remove")
}
