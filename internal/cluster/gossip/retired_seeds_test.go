package gossip

import (
	"slices"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/cluster"
)

// awaitMissing waits until a host misses exactly these hosts. If it misses none, it must have no warning either.
func (x *node) awaitMissing(t *testing.T, want ...string) {
	t.Helper()
	within(t, time.Minute, x.name+" misses the right hosts", func() bool {
		_, got, _ := x.Hosts()
		return slices.Equal(got, want) && (len(want) > 0 || len(x.Warnings()) == 0)
	})
}

// awaitSaved waits until a host has saved another one at its present address, and has retired its own seeds.
func (x *node) awaitSaved(t *testing.T, other *node) {
	t.Helper()
	within(t, time.Minute, x.name+" has saved "+other.name, func() bool {
		records, err := x.store.List(t.Context(), seedPrefix)
		x.mu.Lock()
		defer x.mu.Unlock()
		return err == nil && len(records) == len(x.seeds) && x.former[other.id].Addr == other.bind
	})
}

// restart stops a host, and starts it with an empty Table.
func (w *wires) restart(t *testing.T, x *node, c Config) *node {
	t.Helper()
	x.stop()
	c.Table = cluster.NewTable(x.id, testGrace)
	return w.run(t, c)
}

// Both hosts have the same PEERS. The first one moves, and then dies.
func TestSeedIsNotMissedAfterItsHostMovesOrIsRemoved(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *wires) {
		first, second := w.host(0), w.host(1)
		for _, c := range []*Config{&first, &second} {
			c.Peers = []string{first.Bind.String(), second.Bind.String()}
			c.Store, c.Keys = openStore(t), [][]byte{testKey(1)}
		}
		a, b := w.run(t, first), w.run(t, second)
		a.awaitSaved(t, b)
		b.awaitSaved(t, a)

		first.Bind = w.addr()
		a = w.restart(t, a, first)
		b.awaitSaved(t, a)
		within(t, time.Minute, "only the new address is live", func() bool { return slices.Equal(b.LivePeers(), []string{a.bind.String()}) })
		a.awaitMissing(t)
		b.awaitMissing(t)

		a.stop()
		b.awaitMissing(t, "host-0")
		if name, err := b.Forget(t.Context(), a.addr.String()); name != "host-0" || err != nil {
			t.Fatalf("removed %q, error %v", name, err)
		}
		b = w.restart(t, b, second)
		b.awaitMissing(t)

		second.Keys = [][]byte{testKey(2)} // in another cluster, the seed is another host
		b = w.restart(t, b, second)
		b.awaitMissing(t, second.Peers[0])
	})
}

func TestSeedThatNeverAnsweredIsMissedOnlyIfUserListedIt(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *wires) {
		dead, live := w.addr().String(), w.run(t, w.host(0)).addr.String()
		c := w.host(1, dead, live)
		c.SeedSource = FromToken
		w.run(t, c).awaitMissing(t)

		byList := w.run(t, w.host(2, dead, live))
		byList.awaitMissing(t, dead)
		if name, err := byList.Forget(t.Context(), dead); name != "" || err != nil {
			t.Fatalf("removed %q, error %v", name, err)
		}
		byList.awaitMissing(t)
	})
}

func TestForgetKeepsReplacementWithSameName(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *wires) {
		nodes := w.cluster(t, 3, func(c *Config) { c.Name = "same" })
		a, dead, replacement := nodes[0], nodes[1], nodes[2]
		dead.stop()
		within(t, time.Minute, "it is unreachable", func() bool { return a.unreachable(dead) })
		if got, err := a.Forget(t.Context(), "same"); err != nil || got != dead.id || a.table.Knows(dead.id) || !a.table.Knows(replacement.id) {
			t.Errorf("removed %q, peers %+v, error %v", got, a.table.Peers(), err)
		}
	})
}
