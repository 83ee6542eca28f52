package gossip

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/memberlist"
	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/testutil/tiertest"
	"github.com/weftnet/weft/internal/testutil/waittest"

	logtest "github.com/sirupsen/logrus/hooks/test"
	"go.uber.org/goleak"
)

// soak reports whether long-running tests are enabled.
func soak() bool { return os.Getenv("WEFT_SOAK") != "" }

func TestMain(m *testing.M) {
	if os.Getenv("WEFT_GOSSIP_MIRROR") != "" {
		mirror()
		return
	}
	if soak() {
		waittest.Timeout = 5 * time.Minute // soak tests run 200 hosts on one machine
	}
	// Raise the parallelism, because tests on real sockets mostly wait for memberlist's timers. The command line
	// overrides this.
	if err := flag.Set("test.parallel", "16"); err != nil {
		panic(err)
	}
	code := m.Run()
	err := waittest.Poll(func() error { return goleak.Find() }) // timers of memberlist outlive their host
	if err != nil && code == 0 {
		fmt.Println(err)
		code = 1
	}
	os.Exit(code)
}

func TestGossipDeliversChangesAndWithdrawals(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *wires) {
		nodes := w.cluster(t, 5)
		for i, x := range nodes {
			x.set(1, i+1)
		}
		nodes[0].set(2, 100)
		nodes[1].set(2, 101)
		within(t, 5*time.Second, "all see all", func() bool {
			for i, x := range nodes {
				for j, y := range nodes {
					if i != j && !x.sees(1, y, j+1) {
						return false
					}
				}
			}
			return nodes[0].sees(2, nodes[1], 101) && nodes[1].sees(2, nodes[0], 100)
		})
		time.Sleep(lastPause) // wait until all advertisements are acknowledged
		took := churn(t, nodes, 1, 100)
		logTimes(t, "a new endpoint on all of 5 hosts", took)
		if longest := took[len(took)-1]; longest >= firstPause {
			t.Errorf("without packet loss, a change takes %s", longest)
		}
		for _, x := range nodes[2:] {
			for _, k := range x.table.Reports() {
				if k.Advertisement.VNI != 1 {
					t.Errorf("%s keeps an advertisement of a network that it does not have: %v", x.name, k.Advertisement)
				}
			}
		}
		// The network is withdrawn.
		nodes[1].gone(2)
		took = []time.Duration{within(t, time.Second, "a network is gone", func() bool { return len(nodes[0].table.View(2).VTEPs) == 0 })}
		// The network is advertised, withdrawn and advertised again before any host has noticed.
		nodes[1].set(2, 101)
		nodes[1].gone(2)
		nodes[1].set(2, 102)
		took = append(took, within(t, 2*time.Second, "it is back", func() bool {
			return nodes[0].sees(2, nodes[1], 102) && nodes[1].sees(2, nodes[0], 100)
		}))
		t.Logf("gone %s, back %s", took[0], took[1])
	})
}

func TestGossipSendsOnlyToHostsThatHaveNetwork(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *wires) {
		nodes := w.cluster(t, 3)
		for _, x := range nodes { // a network on all hosts shows when the first full exchange is over
			x.set(1)
		}
		nodes[0].set(2)
		nodes[1].set(2)
		within(t, 5*time.Second, "joined", func() bool {
			return len(nodes[2].table.View(1).VTEPs) == 2 && nodes[0].sees(2, nodes[1]) && nodes[1].sees(2, nodes[0])
		})
		time.Sleep(lastPause) // wait until all advertisements are acknowledged
		secret := mac(100)
		var sends atomic.Int32
		w.mu.Lock()
		w.tap = func(b []byte) {
			if bytes.Contains(b, secret[:]) {
				sends.Add(1)
			}
		}
		w.mu.Unlock()
		nodes[0].set(2, 100)
		within(t, firstPause, "told", func() bool { return nodes[1].sees(2, nodes[0], 100) })
		time.Sleep(10 * firstPause) // wait long enough to see any retransmission
		if n := sends.Load(); n != 1 {
			t.Errorf("a change is sent %d times", n)
		}
	})
}

func TestGossipAskCollectsAdvertisementsOfNetwork(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *wires) {
		nodes := w.cluster(t, 4)
		nodes[1].set(7, 1)
		nodes[2].set(7, 2)
		ask := func(vni uint32, limit time.Duration) (hosts []string, err error) {
			ctx, cancel := context.WithTimeout(t.Context(), limit)
			defer cancel()
			advertisements, err := nodes[0].Ask(ctx, vni)
			for _, p := range advertisements {
				hosts = append(hosts, p.Host)
			}
			return hosts, err
		}
		hosts, err := ask(7, time.Second)
		if err != nil {
			t.Errorf("not all answer in the time that making a network has for it: %v", err)
		}
		if diff := cmp.Diff([]string{"id-1", "id-2"}, hosts); diff != "" {
			t.Error(diff)
		}
		if hosts, err = ask(8, 10*time.Second); len(hosts) != 0 || err != nil {
			t.Errorf("a network that nobody has: %v %v", hosts, err)
		}
		w.separate(true, nodes[:1], nodes[2:3])
		if hosts, err = ask(7, 5*time.Second); !slices.Equal(hosts, []string{"id-1", "id-2"}) || err != nil {
			t.Errorf("one that answers by others: %v %v", hosts, err)
		}
		others := []*node{nodes[1], nodes[3]}
		w.separate(true, others, nodes[2:3])
		hosts, err = ask(7, time.Second)
		w.separate(false, others, nodes[2:3])
		if diff := cmp.Diff([]string{"id-1"}, hosts); diff != "" || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("with one that does not answer: %v %s", err, diff)
		}
		// An unreachable host cannot respond to the query, but hosts that know its advertisement send it instead.
		nodes[1].set(7, 1)
		nodes[2].stop()
		within(t, 15*time.Second, "unreachable", func() bool { return nodes[1].unreachable(nodes[2]) && nodes[0].members() == 2 })
		if hosts, err = ask(7, 5*time.Second); !slices.Equal(hosts, []string{"id-1", "id-2"}) || err != nil {
			t.Errorf("an unreachable host's advertisement: %v %v", hosts, err)
		}
		w.separate(true, nodes[:1], nodes[1:])
		within(t, 15*time.Second, "alone", func() bool { return nodes[0].members() == 0 })
		if hosts, err = ask(7, 5*time.Second); len(hosts) != 0 || err != nil {
			t.Errorf("alone: %v %v", hosts, err)
		}
	})
}

func TestGossipFollowsHostToNewAddress(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *wires) {
		nodes := w.cluster(t, 3)
		for i, x := range nodes {
			x.set(1, i+1)
		}
		within(t, 5*time.Second, "seen", func() bool { return nodes[0].sees(1, nodes[2], 3) && nodes[1].sees(1, nodes[2], 3) })
		nodes[2].stop()
		nodes[2] = w.run(t, w.host(2, nodes[0].addr.String()))
		nodes[2].set(1, 3)
		took := within(t, 5*time.Second, "seen at its new address", func() bool {
			return nodes[0].sees(1, nodes[2], 3) && nodes[1].sees(1, nodes[2], 3) && nodes[2].sees(1, nodes[1], 2)
		})
		t.Logf("seen at its new address after %s", took)
		// The member at the old address dies, but the host stays reachable.
		within(t, 15*time.Second, "the old member is gone", func() bool { return nodes[0].members() == 2 && nodes[1].members() == 2 })
		if nodes[0].unreachable(nodes[2]) || nodes[1].unreachable(nodes[2]) || nodes[2].logged("same ID") != nil {
			t.Error("unreachable, or taken for another")
		}
	})
}

func TestGossipConvergesAfterPartitionHeals(t *testing.T) {
	t.Parallel()
	for _, absent := range []time.Duration{0, 40 * time.Second} { // memberlist forgets a dead member after 30 s
		t.Run(absent.String(), func(t *testing.T) {
			t.Parallel()
			simulate(t, func(t *testing.T, w *wires) {
				nodes := w.cluster(t, 4)
				for i, x := range nodes {
					x.set(1, i+1)
				}
				a, b := nodes[:2], nodes[2:]
				w.separate(true, a, b)
				within(t, 15*time.Second, "unreachable", func() bool {
					for _, x := range a {
						for _, y := range b {
							if !x.unreachable(y) || !y.unreachable(x) {
								return false
							}
						}
					}
					return true
				})
				time.Sleep(absent)
				for i, x := range nodes {
					x.set(1, i+21)
				}
				nodes[0].set(2, 50)
				nodes[3].set(2, 53)
				w.separate(false, a, b)
				took := within(t, 5*time.Second, "one cluster", func() bool {
					for i, x := range nodes {
						for j, y := range nodes {
							if i != j && (x.unreachable(y) || !x.sees(1, y, j+21)) {
								return false
							}
						}
					}
					return nodes[0].sees(2, nodes[3], 53) && nodes[3].sees(2, nodes[0], 50)
				})
				t.Logf("one cluster again after %s", took)
			})
		})
	}
}

func TestGossipDeliversChangesDespitePacketLoss(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *wires) {
		nodes := w.cluster(t, 4)
		for _, x := range nodes {
			x.set(1, 0)
		}
		w.loss.Store(30)
		took := churn(t, nodes, 1, 60)
		logTimes(t, "a new endpoint on all of 4 hosts, 30 % of packets lost", took)
		if p50 := took[30]; p50 > time.Second {
			t.Errorf("p50 is %s", p50)
		}
		// For a new network, the host must query its peers first.
		nodes[0].set(2, 1)
		nodes[1].set(2, 2)
		t.Logf("a new network after %s", within(t, 5*time.Second, "a new network", func() bool {
			return nodes[0].sees(2, nodes[1], 2) && nodes[1].sees(2, nodes[0], 1)
		}))
	})
}

func TestGossipDeliversMessagesLargerThanPacket(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *wires) {
		nodes := w.cluster(t, 2)
		var list []int
		for i := range 1000 {
			list = append(list, i+1)
		}
		nodes[1].set(1)
		nodes[0].set(1, list...)
		t.Logf("1000 endpoints after %s", within(t, 2*time.Second, "1000 endpoints", func() bool { return nodes[1].sees(1, nodes[0], list...) }))
		for i := range 50 {
			nodes[0].set(1, list[i:]...)
		}
		t.Logf("50 changes of it after %s", within(t, 2*time.Second, "the last change", func() bool { return nodes[1].sees(1, nodes[0], list[49:]...) }))
	})
}

// Packets and streams carry advertisements over real sockets, with and without a password.
func TestGossipWorksOverRealSockets(t *testing.T) {
	t.Parallel()
	for name, keys := range map[string][][]byte{"no password": nil, "password": {testKey(1)}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			nodes := loopback(t).cluster(t, 2, func(c *Config) { c.Keys = keys })
			a, b := nodes[0], nodes[1]
			b.set(1)
			for _, count := range []int{1, 1000} {
				var list []int
				for i := range count {
					list = append(list, i+1)
				}
				a.set(1, list...)
				// Require an acknowledgment: the periodic full exchange also delivers the endpoints, but is not
				// acknowledged.
				waittest.Until(t, fmt.Sprintf("%d endpoints are confirmed", count), func() bool { return b.sees(1, a, list...) && a.confirmed(b, 1) })
			}
			waittest.Until(t, "a packet is answered", func() bool { return a.Reach()[b.id].RoundTrip > 0 })
		})
	}
}

// The underlay address may appear after the plugin has started.
func TestGossipWaitsForBindAddress(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *wires) {
		c := w.host(0)
		log, logs := logtest.NewNullLogger()
		c.Log = log
		g, err := New(c)
		if err != nil {
			t.Fatal(err)
		}
		var tries atomic.Int32
		g.listen = func(ctx context.Context, a netip.AddrPort, l *natConns) (memberlist.NodeAwareTransport, error) {
			if tries.Add(1) < 3 {
				return nil, errors.New("cannot assign requested address")
			}
			return w.listen(ctx, a, l)
		}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error, 1)
		go func() { done <- g.Run(ctx) }()
		peer := w.run(t, w.host(1, c.Bind.String()))
		within(t, 10*time.Second, "joined", func() bool { return peer.members() == 1 })
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
		n := 0
		for _, e := range logs.AllEntries() {
			if strings.Contains(e.Message, "cannot assign") {
				n++
			}
		}
		if n != 1 {
			t.Errorf("said %d times that the address is not there", n)
		}
		// The underlay never comes up.
		g, err = New(Config{Table: c.Table, Name: "x", Bind: netip.MustParseAddr("192.0.2.1"), Log: log})
		if err != nil {
			t.Fatal(err)
		}
		g.listen = func(context.Context, netip.AddrPort, *natConns) (memberlist.NodeAwareTransport, error) {
			return nil, errors.New("cannot assign requested address")
		}
		ctx, cancel = context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if err := g.Run(ctx); err != nil {
			t.Error(err)
		}
	})
}

// mirror runs a host in its own process. For each remote endpoint n on VNI 1, it advertises endpoint n + 5000.
func mirror() {
	log := logrus.New()
	table := cluster.NewTable("id-1", testGrace)
	bind := netip.MustParseAddrPort(os.Getenv("WEFT_GOSSIP_MIRROR"))
	g, err := New(Config{
		Table: table, Name: "host-1", Log: log,
		Bind: bind.Addr(), Port: bind.Port(), Peers: []string{os.Getenv("WEFT_PEER")},
	})
	if err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
	x := &node{Gossip: g, addr: g.bind.Addr(), table: table}
	x.set(1)
	go func() {
		var advertised []int
		for range table.Changed() {
			var list []int
			for m := range table.View(1).Forwards {
				list = append(list, int(m[4])<<8+int(m[5])+5000)
			}
			slices.Sort(list)
			if !slices.Equal(list, advertised) { // each call of set is a change too, because it renews the timestamps
				x.set(1, list...)
				advertised = list
			}
		}
	}()
	fmt.Println("gossip has ended:", g.Run(context.Background()))
}

// A host that is stopped with SIGSTOP long enough to become unreachable comes back, and learns what changed meanwhile.
func TestGossipSuspendedHostRejoinsAndCatchesUp(t *testing.T) {
	t.Parallel()
	w := loopback(t)
	c := w.host(0)
	x := w.run(t, c)
	y := w.run(t, w.host(2, c.Bind.String()))
	other := &node{Gossip: &Gossip{id: "id-1"}, addr: w.addr()}
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), "WEFT_GOSSIP_MIRROR="+netip.AddrPortFrom(other.addr, w.port).String(), "WEFT_PEER="+c.Bind.String())
	cmd.Stdout = t.Output()
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if !t.Failed() {
			_ = cmd.Process.Kill()
			_ = cmd.Wait()
			return
		}
		_ = cmd.Process.Signal(syscall.SIGQUIT) // the process prints its goroutines and exits
		_ = cmd.Process.Signal(syscall.SIGCONT)
		t.Logf("the suspended host's process: %v", cmd.Wait())
	})
	x.set(1, 7)
	y.set(1, 8)
	waittest.Until(t, "reflected", func() bool { return x.sees(1, other, 5007, 5008) && y.sees(1, other, 5007, 5008) })
	if err := cmd.Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	if soak() {
		time.Sleep(time.Minute) // memberlist forgets a dead member after 30 s
	}
	waittest.Until(t, "the frozen host is unreachable", func() bool { return x.unreachable(other) && y.unreachable(other) })
	if !x.sees(1, other, 5007, 5008) {
		t.Error("nothing leads to a frozen host")
	}
	x.set(1, 17)
	if err := cmd.Process.Signal(syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	waittest.For(t, "the resumed host is back", func() error {
		for _, n := range []*node{x, y} {
			if !n.sees(1, other, 5008, 5017) || n.unreachable(other) {
				return fmt.Errorf("%s has the peers %+v, forwards %v, and logged %q", n.name, n.table.Peers(), n.table.View(1).Forwards, n.logged(""))
			}
		}
		return nil
	})
	time.Sleep(tiertest.Size(t, 5*time.Second, time.Second)) // give the resumed host's stale suspicions time to spread
	waittest.Until(t, "all hosts are reachable", func() bool {
		return !x.unreachable(y) && !y.unreachable(x) && !x.unreachable(other) && !y.unreachable(other)
	})
}

// Clock jumps of less than an hour are harmless. Advertisements of a host that is further ahead are rejected until its
// clock is corrected.
func TestGossipToleratesClockSkewUpToOneHour(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *wires) {
		var offset atomic.Int64
		nodes := w.cluster(t, 3, func(c *Config) {
			if c.Table.Self == "id-1" {
				c.Table.Now = func() time.Time { return time.Now().Add(time.Duration(offset.Load())) }
			}
		})
		for _, x := range nodes {
			x.set(1, 1)
		}
		for _, jump := range []time.Duration{-25 * time.Minute, 50 * time.Minute, -50 * time.Minute} {
			offset.Add(int64(jump))
			logTimes(t, fmt.Sprintf("after a jump of %s", jump), churn(t, nodes, 1, 9))
		}
		offset.Store(int64(24 * time.Hour))
		nodes[1].set(1, 4077)
		within(t, 10*time.Second, "the others say that a clock is wrong", func() bool {
			return len(nodes[0].logged("clock")) == 1 && len(nodes[0].Warnings()) == 1
		})
		offset.Store(0)
		within(t, 10*time.Second, "what was said meanwhile is believed", func() bool { return nodes[0].sees(1, nodes[1], 4077) })
		logTimes(t, "after the clock was set", churn(t, nodes, 1, 9))
	})
}

func TestGossipLogsUnknownWireVersionOnce(t *testing.T) {
	w := newWires()
	c := w.host(0)
	log, logs := logtest.NewNullLogger()
	c.Log = log
	g, err := New(c)
	if err != nil {
		t.Fatal(err)
	}
	for range 3 {
		delegate{g}.NotifyMsg([]byte{wireVersion + 1, 1, 'x'})
		delegate{g}.NotifyMsg(nil)
		delegate{g}.MergeRemoteState([]byte{wireVersion, 200}, true)
	}
	if e := logs.AllEntries(); len(e) != 1 || !strings.Contains(e[0].Message, "another release") {
		t.Errorf("logged %v", e)
	}
}

func TestNewRejectsInvalidConfig(t *testing.T) {
	w := newWires()
	for name, change := range map[string]func(*Config){
		"no ID":       func(c *Config) { c.Table = cluster.NewTable("", testGrace) },
		"long ID":     func(c *Config) { c.Table = cluster.NewTable(strings.Repeat("x", 65), testGrace) },
		"long name":   func(c *Config) { c.Name = strings.Repeat("\x01", 200) },
		"no address":  func(c *Config) { c.Bind = netip.Addr{} },
		"any address": func(c *Config) { c.Bind = netip.IPv4Unspecified() },
		"short key":   func(c *Config) { c.Keys = [][]byte{{1, 2, 3}} },
	} {
		c := w.host(0)
		change(&c)
		if _, err := New(c); err == nil {
			t.Errorf("%s: not refused", name)
		}
	}
}
