package gossip

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/cluster"

	logtest "github.com/sirupsen/logrus/hooks/test"

	"github.com/weftnet/weft/internal/store"
)

func openStore(t *testing.T) *store.Bolt {
	t.Helper()
	s, err := store.Open(filepath.Join(t.TempDir(), "weft.db"), store.Options{NoSync: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	return s
}

// A host whose plugin stopped is unreachable within 10 s, and its forwarding entries stay. It returns with only its
// saved peers, and without one of its networks.
func TestGossipRestartedHostRejoinsThroughSavedPeers(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *wires) {
		s := openStore(t)
		nodes := w.cluster(t, 3, func(c *Config) {
			if c.Table.Self == "id-2" {
				c.Store = s
			}
		})
		for i, x := range nodes {
			x.set(1, i+1)
			x.set(2, i+11)
		}
		ok := func() bool { return nodes[0].sees(1, nodes[2], 3) && nodes[1].sees(2, nodes[2], 13) }
		within(t, 5*time.Second, "all see all", ok)
		within(t, 5*time.Second, "peers are stored", func() bool {
			list, err := s.List(t.Context(), peerPrefix)
			return err == nil && len(list) == 2
		})
		nodes[2].stop()
		took := within(t, 10*time.Second, "unreachable", func() bool { return nodes[0].unreachable(nodes[2]) && nodes[1].unreachable(nodes[2]) })
		t.Logf("unreachable after %s", took)
		if !ok() {
			t.Error("what leads to an unreachable host is gone")
		}
		nodes[0].set(1, 1, 21)

		c := w.host(2)
		c.Bind, c.Store = nodes[2].addr, s
		nodes[2] = w.run(t, c)
		nodes[2].set(1, 3, 33)
		took = within(t, 5*time.Second, "back", func() bool {
			for _, x := range nodes[:2] {
				if x.unreachable(nodes[2]) || !x.sees(1, nodes[2], 3, 33) || len(x.table.View(2).VTEPs) != 1 {
					return false
				}
			}
			return nodes[2].sees(1, nodes[0], 1, 21) && nodes[2].sees(1, nodes[1], 2)
		})
		t.Logf("back after %s", took)
	})
}

// A node learns only the current leader's address. The next leader contacts only that leader. When the first leader is
// gone, the other two still find each other, even after both restart, because past members are saved.
func TestGossipHostsFindEachOtherWithoutTheirSeed(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *wires) {
		leader := w.run(t, w.host(0))
		leaderAddr := leader.addr.String()
		configs := []Config{w.host(1, leaderAddr), w.host(2, leaderAddr)} // the configurations of the node and of the next leader
		start := func() (node, next *node) {
			for i := range configs {
				configs[i].Table = cluster.NewTable(configs[i].Table.Self, testGrace)
			}
			node, next = w.run(t, configs[0]), w.run(t, configs[1])
			node.set(1, 11)
			next.set(1, 12)
			return node, next
		}
		stores := make([]*store.Bolt, len(configs))
		for i := range configs {
			stores[i] = openStore(t)
			configs[i].Store = stores[i]
		}
		one, two := start()
		met := func() bool { return one.sees(1, two, 12) && two.sees(1, one, 11) }
		within(t, 5*time.Second, "the node hears the next leader", met)
		leader.stop()
		for _, s := range stores {
			within(t, 5*time.Second, "both keep each other", func() bool {
				list, err := s.List(t.Context(), peerPrefix)
				return err == nil && len(list) == 2
			})
		}
		one.stop()
		two.stop()
		one, two = start()
		within(t, 5*time.Second, "after a restart, without the old leader", met)
	})
}

func TestGossipConvergesAfterUnnoticedRestart(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *wires) {
		nodes := w.cluster(t, 3)
		for i, x := range nodes {
			x.set(1, i+1)
			x.set(2, i+11)
		}
		within(t, 5*time.Second, "all see all", func() bool {
			return nodes[0].sees(1, nodes[2], 3) && nodes[1].sees(2, nodes[2], 13) && nodes[2].sees(1, nodes[0], 1)
		})
		nodes[2].stop()
		c := w.host(2, nodes[1].addr.String())
		c.Bind = nodes[2].addr
		c.Table.Now = func() time.Time { return time.Now().Add(-time.Hour) } // the restarted host's clock is also an hour behind
		nodes[2] = w.run(t, c)
		nodes[2].set(1, 4)
		took := within(t, 5*time.Second, "back", func() bool {
			for _, x := range nodes[:2] {
				if !x.sees(1, nodes[2], 4) || len(x.table.View(2).VTEPs) != 1 {
					return false
				}
			}
			return nodes[2].sees(1, nodes[0], 1) && nodes[2].sees(1, nodes[1], 2)
		})
		t.Logf("back after %s", took)
	})
}

// A host sends messages although memberlist's announcement of its join was lost.
func TestGossipJoinsUnknownHostThatSendsMessage(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *wires) {
		x, y := w.run(t, w.host(0)), w.run(t, w.host(1))
		within(t, 5*time.Second, "joined", func() bool {
			x.receive(message{From: y.id, At: y.bind, Query: 1})
			x.receive(message{From: "id-9", At: netip.AddrPortFrom(w.addr(), 7947), Query: 1}) // nothing listens at this address
			return x.members() == 1 && y.members() == 1
		})
		for range 2 * 256 {
			x.receive(message{From: "id-9", At: netip.AddrPortFrom(w.addr(), 7947)})
		}
		x.mu.Lock()
		defer x.mu.Unlock()
		if n := len(x.unknownHosts); n > 256 {
			t.Errorf("%d strangers", n)
		}
	})
}

// Saved peers that were absent for long are deleted, but not by a host that is alone, because its clock may be wrong.
func TestGossipLimitsNumberAndAgeOfSavedPeers(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *wires) {
		s := openStore(t)
		put := func(id string, age time.Duration) {
			k := pastPeer{Addr: netip.AddrPortFrom(w.addr(), 7947), Name: id, Seen: time.Now().Add(-age)}
			if err := (&Gossip{store: s}).saveJSON(t.Context(), peerPrefix+id, k); err != nil {
				t.Fatal(err)
			}
		}
		for i := range 256 + 10 {
			put(fmt.Sprintf("old-%d", i), time.Duration(i)*time.Hour)
		}
		put("ancient", 30*24*time.Hour+time.Hour)
		if err := s.Set(t.Context(), peerPrefix+"damaged", []byte("{")); err != nil {
			t.Fatal(err)
		}
		count := func() int {
			list, err := s.List(t.Context(), peerPrefix)
			if err != nil {
				t.Fatal(err)
			}
			return len(list)
		}
		c := w.host(0)
		c.Store = s
		x := w.run(t, c)
		time.Sleep(2 * time.Second)
		if n := count(); n != 256+11 {
			t.Errorf("alone: %d records", n)
		}
		w.run(t, w.host(1, x.addr.String()))
		within(t, 15*time.Second, "the oldest are removed", func() bool { return count() == 256 })
		list, _ := s.List(t.Context(), peerPrefix+"ancient")
		if len(list) != 0 {
			t.Error("one that was not there for 30 days is still known")
		}
	})
}

func TestAddPeersParsesAndResolvesAddresses(t *testing.T) {
	w := newWires()
	c := w.host(0, "localhost", "192.0.2.1:1", "192.0.2.2", "[2001:db8::1]:5", "2001:db8::2", "192.0.2.2")
	log, logs := logtest.NewNullLogger()
	c.Log = log
	g, err := New(c)
	if err != nil {
		t.Fatal(err)
	}
	g.lookup = lookup
	g.AddPeers("192.0.2.3:x", "")
	if len(logs.AllEntries()) != 1 || len(g.seeds) != 5 {
		t.Errorf("%d seeds, %v", len(g.seeds), logs.AllEntries())
	}
	got := g.resolve(t.Context(), nil)
	for _, a := range []string{"127.0.0.1:7947", "192.0.2.1:1", "192.0.2.2:7947"} {
		if !got[netip.MustParseAddrPort(a)] {
			t.Errorf("%s is missing from %v", a, got)
		}
	}
	if len(got) != 3 {
		t.Errorf("of another family: %v", got)
	}
}
