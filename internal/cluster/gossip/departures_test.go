package gossip

import (
	"net/netip"
	"testing"
	"time"
)

// The seed of the other host leaves, and then founds a cluster at the same address.
func TestMemberForgetsHostThatLeavesAndStopsDialingIt(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *wires) {
		nodes := w.cluster(t, 2, func(c *Config) { c.Store, c.Keys = openStore(t), [][]byte{testKey(1)} })
		leaver, b := nodes[0], nodes[1]
		b.awaitSaved(t, leaver)
		if unconfirmed := leaver.Leave(t.Context()); len(unconfirmed) > 0 {
			t.Errorf("not confirmed by %v", unconfirmed)
		}
		c := w.host(0)
		c.Bind, c.Keys = leaver.addr, [][]byte{testKey(2)}
		founder := w.restart(t, leaver, c)
		within(t, time.Minute, "it is dropped", func() bool { return !b.table.Knows(leaver.id) })
		if records, err := b.store.List(t.Context(), peerPrefix); err != nil || len(records) > 0 {
			t.Errorf("%d records, error %v", len(records), err)
		}
		time.Sleep(warningAge)
		b.awaitMissing(t)
		founder.awaitMissing(t)
	})
}

func TestOnlyListedMembersForgetOnlyUnlistedHosts(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *wires) {
		nodes := w.cluster(t, 5)
		manager, worker, outsider, down, removed := nodes[0], nodes[1], nodes[2], nodes[3], nodes[4]
		down.stop()
		removed.stop()
		for _, x := range nodes[:3] {
			x.awaitMissing(t, down.name, removed.name)
		}
		listed := func(name string, _ []netip.Addr) bool { return name == worker.name || name == down.name }
		if err := manager.ForgetUnlisted(t.Context(), listed); err != nil {
			t.Fatal(err)
		}
		manager.awaitMissing(t, down.name)
		worker.awaitMissing(t, down.name)
		outsider.awaitMissing(t, down.name, removed.name)
	})
}
