package discovery

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"
)

func TestLimiterBoundsDatagramsPerSenderAndInTotal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l limiter
		admitted := func(from netip.Addr) (n int) {
			for range 1000 {
				if l.admit(from) {
					n++
				}
			}
			return n
		}
		from := web
		for i, want := range []int{100, 100, 100, 100, 100, 0} {
			if got := admitted(from); got != want {
				t.Errorf("sender %d: %d datagrams, want %d", i, got, want)
			}
			from = from.Next()
		}
		<-time.After(time.Second)
		if got := admitted(web); got != 100 {
			t.Errorf("in the next second: %d datagrams", got)
		}
	})
}

func TestPendingQueriesAreLimited(t *testing.T) {
	x := &side{pending: map[netip.Addr]int{}}
	for i := range maxPending + 1 {
		if got := x.countPending(web, 1); got != (i < maxPending) {
			t.Errorf("question %d: %v", i, got)
		}
	}
	if !x.countPending(other, 1) || !x.countPending(other, -1) || len(x.pending) != 1 {
		t.Errorf("another sender: %v", x.pending)
	}
	open := maxPending
	for from := other; open <= queryPorts && x.countPending(from, 1); from = from.Next() {
		open++
	}
	if open != queryPorts || !x.countPending(web, -1) {
		t.Errorf("%d open questions for %d ports", open, queryPorts)
	}
}

func TestTableIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var all table[int, bool]
		all.put(other, -1, true)
		for i := range 1000 {
			<-time.After(time.Millisecond)
			all.put(web, i, true)
		}
		if _, found := all.get(-1); !found || len(all.entries) != maxPerOwner+1 {
			t.Errorf("after one sender's flood: %d entries, the other's found: %v", len(all.entries), found)
		}
		from := web
		for i := range maxEntries + 10 {
			from = from.Next()
			all.put(from, 1000+i, true)
		}
		if len(all.entries) != maxEntries || len(all.owned) > maxEntries {
			t.Errorf("%d entries of %d owners", len(all.entries), len(all.owned))
		}
		all.put(web, 0, true)
		<-time.After(entryExpiry)
		if _, found := all.get(0); found {
			t.Error("an entry does not expire")
		}
	})
}
