package gossip

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/cluster"
)

// A host that Forget removed is not reported as missing, although a seed names it and other hosts still report it. In
// a swarm, it is an ordinary member if it returns.
func TestRemovedSwarmNodeIsNotMissedAndCanReturn(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *wires) {
		s := openStore(t)
		nodes := w.cluster(t, 3, func(c *Config) {
			if c.Table.Self == "id-0" {
				c.Store, c.Swarm = s, true
			}
		})
		a, b, dead := nodes[0], nodes[1], nodes[2]
		for n, x := range nodes {
			x.set(5, n)
		}
		within(t, 10*time.Second, "all know all", func() bool { return a.sees(5, b, 1) && a.sees(5, dead, 2) && b.sees(5, dead, 2) })
		refused := func(host, reason string) {
			t.Helper()
			if _, err := a.Forget(t.Context(), host); err == nil || !strings.Contains(err.Error(), reason) {
				t.Errorf("forget %s: %v, want %q", host, err, reason)
			}
		}
		records := func() int {
			list, err := s.List(t.Context(), peerPrefix)
			if err != nil {
				t.Fatal(err)
			}
			return len(list)
		}
		missing := func() []string { _, list, _ := a.Hosts(); return list }
		within(t, 10*time.Second, "both are recorded", func() bool { return records() == 2 })
		refused("host-2", "is reachable from this host")
		refused("host-0", "that is this host")
		dead.stop()
		within(t, 15*time.Second, "it is missing", func() bool { return slices.Equal(missing(), []string{"host-2"}) && b.unreachable(dead) })
		refused("host-9", "missing: host-2")
		a.AddPeers(dead.addr.String())
		within(t, 10*time.Second, "its address is a peer's", func() bool {
			a.mu.Lock()
			defer a.mu.Unlock()
			return len(a.seeds[dead.addr.String()].addrs) > 0
		})

		if _, err := a.Forget(t.Context(), "host-2"); err != nil {
			t.Fatal(err)
		}
		a.hearAll(t, b)
		if list, n := missing(), records(); len(list) > 0 || n != 1 || a.table.Knows(dead.id) {
			t.Errorf("missing: %v, %d records, known: %t", list, n, a.table.Knows(dead.id))
		}

		c := w.host(2, b.addr.String())
		c.Bind, c.Table = dead.addr, cluster.NewTable(dead.id, testGrace)
		back := w.run(t, c)
		back.set(5, 3)
		within(t, 15*time.Second, "it is back", func() bool { return a.sees(5, back, 3) && records() == 2 })
	})
}

// Members are saved only periodically. A member that is not saved yet can also be removed by its address.
func TestForgetFindsUnsavedMemberByAddress(t *testing.T) {
	t.Parallel()
	g, err := New(newWires().host(0))
	if err != nil {
		t.Fatal(err)
	}
	p := advertise(1, 5)
	p.Version = 1
	g.table.Set(advertise(0, 5))
	g.table.Heard(p.Host, p.Name)
	if fresh, err := g.table.Merge(cluster.Report{Advertisement: p}); err != nil || !fresh {
		t.Fatalf("accepted: %t, error %v", fresh, err)
	}
	g.table.Unreachable(p.Host)
	if _, err := g.Forget(t.Context(), p.VTEP.String()); err != nil || g.table.Knows(p.Host) {
		t.Errorf("known: %t, error %v", g.table.Knows(p.Host), err)
	}
}

// hearAll delivers all reports of one host to another.
func (x *node) hearAll(t *testing.T, of *node) {
	t.Helper()
	state := delegate{of.Gossip}.LocalState(false)
	if m, err := decode(state); err != nil || !slices.ContainsFunc(m.Advertisements, func(k cluster.Report) bool { return k.Unreachable > 0 }) {
		t.Fatalf("the other host does not tell of an unreachable one, error %v", err)
	}
	delegate{x.Gossip}.MergeRemoteState(state, false)
}

// A host forgets its previous peers if both its configured peers and its password have changed. Either change alone
// does not mean another cluster.
func TestSavedPeersAreDroppedOnMoveToAnotherCluster(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		peer string
		keys [][]byte
		want int
	}{
		"other hosts and another password": {"192.0.2.9", [][]byte{testKey(2)}, 0},
		"other hosts":                      {"192.0.2.9", [][]byte{testKey(1)}, 2},
		"a password that was added":        {"192.0.2.9", [][]byte{testKey(2), testKey(1)}, 2},
		"another password":                 {"192.0.2.1", [][]byte{testKey(2)}, 2},
		"another password, and no hosts":   {"", [][]byte{testKey(2)}, 2},
	} {
		s := openStore(t)
		for n := 1; n <= 2; n++ {
			k := pastPeer{Addr: netip.AddrPortFrom(vtep(n-1), Port), Name: fmt.Sprint("host-", n), Seen: time.Now(), Key: fingerprint(testKey(1))}
			if err := (&Gossip{store: s}).saveJSON(t.Context(), fmt.Sprint(peerPrefix, "id-", n), k); err != nil {
				t.Fatal(err)
			}
		}
		config := newWires().host(0, c.peer)
		config.Store, config.Keys = s, c.keys
		g, err := New(config)
		if err != nil {
			t.Fatal(err)
		}
		if err := g.load(t.Context()); err != nil {
			t.Fatal(err)
		}
		if list, err := s.List(t.Context(), peerPrefix); err != nil || len(list) != c.want || len(g.former) != c.want {
			t.Errorf("%s: %d records, %d hosts, want %d, error %v", name, len(list), len(g.former), c.want, err)
		}
	}
}
