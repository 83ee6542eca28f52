package overlay

import (
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/tiertest"
	"github.com/weftnet/weft/internal/testutil/waittest"
	"github.com/weftnet/weft/overlay/internal/paths"
)

// runningHost is a host whose background loops run, so it selects its WireGuard paths by itself.
type runningHost struct {
	*encryptedHost
	have datapath.State // the kernel state for other hosts
}

// Follow stands in for the driver.
func (x *runningHost) Follow(ctx context.Context, _ uint32) (err error) {
	want := x.c.Remote(x.rec)
	x.ns.Do(func() {
		if _, err = x.k.Ensure(ctx, want); err == nil {
			err = x.k.Remove(ctx, x.have.Without(want))
		}
	})
	x.have = want
	return err
}

func (x *runningHost) FollowSome(ctx context.Context, vni uint32, _, _ datapath.State, _ map[netip.Addr]policy.Party) error {
	return x.Follow(ctx, vni)
}

// Heartbeat calls the real kernel, in the host's namespace.
func (x *runningHost) Heartbeat(ctx context.Context, h datapath.Heartbeat) (err error) {
	x.ns.Do(func() { err = x.k.Heartbeat(ctx, h) })
	return err
}

// Underlay calls the real kernel, in the host's namespace, if UNDERLAY is set.
func (x *runningHost) Underlay(ctx context.Context, want string, peers ...netip.Addr) (u datapath.Underlay, err error) {
	if x.c.c.Underlay == "" {
		return x.encryptedHost.Underlay(ctx, want, peers...)
	}
	x.ns.Do(func() { u, err = x.k.Underlay(ctx, want, peers...) })
	return u, err
}

// Forwards calls the real kernel, in the host's namespace.
func (x *runningHost) Forwards(v6 bool) (on bool) {
	x.ns.Do(func() { on = x.k.Forwards(v6) })
	return on
}

// runHosts runs the hosts until the test ends, and delivers their advertisements, except those of hosts for which quiet
// is true.
func runHosts(t *testing.T, all []*encryptedHost, quiet func(n int) bool) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var g sync.WaitGroup
	t.Cleanup(func() { cancel(); g.Wait() })
	for n, v := range all {
		x := &runningHost{encryptedHost: v}
		x.ns.Exec("sysctl", "-qw", "net.ipv4.ip_forward=1") // Docker enables forwarding on real hosts
		x.under.Addr, x.c.c.Network = vtep(n), x
		x.c.tunnels = x.c.newMonitor(paths.Beat)
		for what, run := range x.c.Loops(x) {
			if what == "watching the underlay" && x.c.c.Underlay == "" || what == "talking to other hosts" {
				continue
			}
			g.Go(func() {
				if err := run(ctx); err != nil && ctx.Err() == nil {
					t.Errorf("host %d, %s: %v", n, what, err)
				}
			})
		}
	}
	t.Cleanup(func() {
		for n, x := range all {
			if !t.Failed() {
				continue
			}
			states, err := x.WireGuardPeers()
			t.Logf("host %d says %+v\nWireGuard: %+v, %v", n, x.c.ways.Last().Advertised, states, err)
			x.ns.Do(func() {
				const script = "grep udp /proc/net/nf_conntrack; nft list table inet weft"
				out, err := exec.Command("sh", "-c", script).CombinedOutput() //nolint:noctx // the test's context has ended
				t.Logf("%v\n%s", err, out)
			})
		}
	})
	g.Go(func() {
		for ctx.Err() == nil {
			for from, o := range all {
				if quiet(from) {
					continue
				}
				for _, x := range all {
					if x != o {
						_, _ = x.c.table.Merge(cluster.Report{Advertisement: o.c.table.Own()[0]}) // if the merge fails, the next round retries it
					}
				}
			}
			time.Sleep(50 * time.Millisecond)
		}
	})
}

// pathTo returns the host that relays packets from one host to another, and why, or "direct".
func (x *encryptedHost) pathTo(to *encryptedHost) string {
	for _, p := range x.c.Status().Peers {
		if p.ID != id(to.n) || p.WireGuard == nil || p.WireGuard.Handshake.IsZero() {
			continue
		}
		if p.Relay != nil {
			return fmt.Sprintf("by %s, as %s", p.Relay.By, p.Relay.Reason)
		}
		return "direct"
	}
	return "none"
}

// stream sends a datagram every 20 ms from one container to another, which echoes it.
type stream struct {
	t       *testing.T
	mu      sync.Mutex
	first   uint32 // the number of the first datagram that the next call of stream.since counts
	next    uint32
	arrived map[uint32]bool
	last    time.Time
	longest time.Duration // the longest gap between two replies
}

func (x *encryptedHost) stream(to *encryptedHost) *stream {
	x.t.Helper()
	s := &stream{t: x.t, arrived: map[uint32]bool{}, last: time.Now()}
	open := func(ns *netnstest.NS, at string) (c net.PacketConn) {
		ns.Do(func() {
			var err error
			if c, err = net.ListenPacket("udp4", at); err != nil {
				x.t.Fatal(err)
			}
		})
		return c
	}
	there, here := open(to.container, ":99"), open(x.container, ":0")
	x.t.Cleanup(func() { _, _ = there.Close(), here.Close() })
	go func() {
		for b := make([]byte, 4); ; {
			_, from, err := there.ReadFrom(b)
			if err != nil {
				return
			}
			_, _ = there.WriteTo(b, from)
		}
	}()
	go func() {
		for b := make([]byte, 4); ; {
			if _, _, err := here.ReadFrom(b); err != nil {
				return
			}
			s.mu.Lock()
			s.arrived[binary.BigEndian.Uint32(b)] = true
			s.longest, s.last = max(s.longest, time.Since(s.last)), time.Now()
			s.mu.Unlock()
		}
	}()
	addr, err := net.ResolveUDPAddr("udp4", to.address()+":99")
	if err != nil {
		x.t.Fatal(err)
	}
	go func() {
		for n := uint32(0); ; n++ {
			if _, err := here.WriteTo(binary.BigEndian.AppendUint32(nil, n), addr); err != nil && strings.Contains(err.Error(), "closed") {
				return
			}
			s.mu.Lock()
			s.next = n + 1
			s.mu.Unlock()
			time.Sleep(20 * time.Millisecond)
		}
	}()
	return s
}

// awaitAnswers waits for the replies to 25 datagrams that are sent from now on.
func (s *stream) awaitAnswers() {
	s.t.Helper()
	s.mu.Lock()
	next := s.next
	s.mu.Unlock()
	waittest.Until(s.t, "25 later datagrams are answered", func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		answered := 0
		for n := next; n < s.next; n++ {
			if s.arrived[n] {
				answered++
			}
		}
		return answered >= 25
	})
}

// since returns how many datagrams were sent and lost since the last call, and the longest pause.
func (s *stream) since() (sent, lost int, longest time.Duration) {
	s.t.Helper()
	s.mu.Lock()
	first, next := s.first, s.next
	s.first = next
	s.mu.Unlock()
	s.awaitAnswers() // once these replies arrive, no earlier datagram is in transit on any path
	s.mu.Lock()
	defer s.mu.Unlock()
	for n := first; n < next; n++ {
		if !s.arrived[n] {
			lost++
		}
	}
	longest, s.longest, s.last = max(s.longest, time.Since(s.last)), 0, time.Now()
	return int(next - first), lost, longest
}

// If a firewall drops encrypted packets between two hosts, a third host relays them, never in the clear. Another relay
// takes over when the first relay dies. When the firewall opens, the hosts return to the direct path without loss.
func TestThirdHostRelaysBlockedWireGuardTraffic(t *testing.T) {
	tiertest.OnlyAll(t, "waits for the timers of WireGuard")
	netnstest.Needs(t, "wireguard")
	lan, all := newEncryptedHosts(t, 4, 1500, func(x *encryptedHost) {
		// The firewall is in the switch, so that both directions open at once. A path that works in one direction loses packets.
		if x.n < 2 {
			x.lan.Exec("nft", "add table bridge block; add chain bridge block forward { type filter hook forward priority -200; }; "+
				"add rule bridge block forward ip saddr "+vtep(1-x.n).String()+" ip daddr "+vtep(x.n).String()+" udp dport 7957 drop")
		}
	})
	a, b := all[0], all[1]
	w := tap(t, lan, "p0")
	dead := make([]bool, len(all))
	var mu sync.Mutex
	quiet := func(n int) bool {
		mu.Lock()
		defer mu.Unlock()
		return dead[n]
	}
	start := time.Now()
	runHosts(t, all, quiet)
	for _, x := range all {
		for _, o := range all {
			if x != o {
				x.reach(o)
			}
		}
	}
	t.Logf("all reach each other after %v; a to b %s, b to a %s", time.Since(start), a.pathTo(b), b.pathTo(a))
	if !strings.HasPrefix(a.pathTo(b), "by ") || !strings.HasPrefix(b.pathTo(a), "by ") || a.pathTo(all[2]) != "direct" {
		t.Errorf("a to b %s, b to a %s, a to c %s", a.pathTo(b), b.pathTo(a), a.pathTo(all[2]))
	}
	s := a.stream(b)
	time.Sleep(15 * time.Second) // the stream must lose no datagram during this time
	if sent, lost, _ := s.since(); lost > 0 {
		t.Errorf("while relayed, %d of %d datagrams are lost", lost, sent)
	}

	by := a.pathTo(b)
	relay := slices.IndexFunc(all, func(x *encryptedHost) bool { return strings.HasPrefix(by, "by "+x.c.c.Name+",") })
	mu.Lock()
	dead[relay] = true
	mu.Unlock()
	lan.Exec("ip", "link", "set", fmt.Sprint("p", relay), "down")
	time.Sleep(12 * time.Second) // let traffic flow during the failover
	s.awaitAnswers()             // another relay has taken over
	sent, lost, pause := s.since()
	t.Logf("the relay dies: %d of %d datagrams are lost, the longest pause is %v", lost, sent, pause)

	lan.Exec("nft", "delete", "table", "bridge", "block")
	start = time.Now()
	waittest.Until(t, "the direct way", func() bool { return a.pathTo(b) == "direct" && b.pathTo(a) == "direct" })
	took := time.Since(start)
	time.Sleep(10 * time.Second) // the path must not change during this time
	sent, lost, pause = s.since()
	t.Logf("the firewall opens: direct after %v; %d of %d datagrams are lost, the longest pause is %v", took, lost, sent, pause)
	if lost > 0 || a.pathTo(b) != "direct" {
		t.Errorf("%d datagrams are lost, and then the way is %s", lost, a.pathTo(b))
	}
	if _, _, clear := w.drain(); len(clear) > 0 {
		t.Errorf("in the clear: %v", clear)
	}
}

// Two hosts behind NAT find a direct path to each other with the help of a third host.
func TestHostsBehindNATFindDirectPath(t *testing.T) {
	tiertest.OnlyAll(t, "waits for the timers of WireGuard")
	netnstest.Needs(t, "wireguard")
	_, all := newEncryptedHosts(t, 3, 1500, func(x *encryptedHost) { // simulate a router in front of the host
		if x.n == 2 {
			return
		}
		outside := fmt.Sprint("192.0.2.", 101+x.n)
		x.ns.Exec("sh", "-ec", "ip addr add "+outside+"/24 dev eth0; nft 'add table ip router; "+
			"add chain ip router out { type nat hook postrouting priority 100; }; add rule ip router out udp sport 7957 snat to "+outside+"; "+
			"add chain ip router in { type filter hook prerouting priority -150; }; add rule ip router in udp dport 7957 ct state new drop'")
	})
	a, b := all[0], all[1]
	runHosts(t, all, func(int) bool { return false })
	start := time.Now()
	a.reach(b)
	t.Logf("reached after %v", time.Since(start))
	b.reach(all[2])
	t.Logf("a to b %s, b to a %s", a.pathTo(b), b.pathTo(a))
	s, back := a.stream(b), b.stream(a) // each host sends independently of the other
	start = time.Now()
	waittest.Until(t, "the direct way", func() bool { return a.pathTo(b) == "direct" && b.pathTo(a) == "direct" })
	took := time.Since(start)
	time.Sleep(10 * time.Second) // the path must not change during this time
	sent, lost, _ := s.since()
	sentBack, lostBack, _ := back.since()
	t.Logf("direct after %v", took)
	if lost+lostBack > 0 || a.pathTo(b) != "direct" {
		t.Errorf("%d of %d datagrams are lost, and %d of %d back, and then the way is %s", lost, sent, lostBack, sentBack, a.pathTo(b))
	}
}
