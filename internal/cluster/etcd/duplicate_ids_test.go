package etcd

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/store/etcdtest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// One change of address is a move; alternating addresses mean two hosts.
func TestAlternatingAddressesIndicateDuplicateID(t *testing.T) {
	a, b := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")
	now := time.Now()
	var x moves
	for _, at := range []netip.Addr{a, a, b, b, a} {
		now = now.Add(time.Second)
		x.note(at, now)
	}
	if _, ok := x.duplicate(now); ok {
		t.Error("a host that moved there and back has a duplicate")
	}
	first := now.Add(-3 * time.Second)
	x.note(a, now)
	x.note(b, now)
	if since, ok := x.duplicate(now); !ok || !since.Equal(first.Add(time.Second)) && !since.Equal(first) {
		t.Errorf("duplicates since %v, %t", since, ok)
	}
	if _, ok := x.duplicate(now.Add(moveTime)); ok {
		t.Error("duplicates that are quiet for long are still told of")
	}
}

// Two hosts that write the same record are reported on both and on a third host, and they do not flood the store.
func TestEtcdReportsDuplicateIDWithoutFloodingStore(t *testing.T) {
	t.Parallel()
	c := etcdtest.Start(t, etcdtest.Config{Members: 1})
	hosts := etcdHosts(t, c, 2)
	duplicate := newEtcdHost(t, c.Endpoints, 9, time.Minute)
	duplicate.id, duplicate.table = hosts[1].id, cluster.NewTable(hosts[1].id, time.Minute)
	duplicate.open(t, c.Endpoints)
	duplicate.set(7, 1)
	duplicate.run(t)
	waittest.Until(t, "all tell of it", func() bool {
		for _, h := range []*etcdHost{hosts[0], hosts[1], duplicate} {
			list := h.transport.Warnings()
			if len(list) != 1 || !list[0].Duplicate || list[0].Peer != "hosts 192.0.2.2 and 192.0.2.9" || !strings.Contains(list[0].Reason, "one ID, id-2") {
				return false
			}
		}
		return true
	})
	rev := func() uint64 {
		r, err := hosts[0].store.Get(t.Context(), fmt.Sprint(advertisementKeys, "7/id-2"))
		if err != nil {
			t.Fatal(err)
		}
		return r.Rev
	}
	start := time.Now()
	before := rev()
	time.Sleep(2 * time.Second) // count the writes during this time
	writes := rev() - before
	// Revisions count all writes to the store. Each of the two hosts writes its advertisement and its liveness record
	// at most once a second.
	if window := time.Since(start); writes > 2*2*uint64(window/time.Second+1) {
		t.Errorf("%d writes in %v", writes, window)
	}
}
