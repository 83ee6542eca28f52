package ipam

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/history"
	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/ipam/space"
)

// historyLines returns the matching history entries as lines with address, holder, and start and end in minutes.
func (h *testHost) historyLines(q history.Query) (lines []string) {
	h.tb.Helper()
	list, err := h.History(h.tb.Context(), q)
	if err != nil {
		h.tb.Fatal(err)
	}
	began := time.Unix(1_800_000_000, 0)
	for _, t := range list {
		to := "now"
		if !t.To.IsZero() {
			to = fmt.Sprint(t.To.Sub(began).Minutes())
		}
		lines = append(lines, strings.TrimSpace(fmt.Sprint(t.Address, " ", t.Name, " ", t.Endpoint, " ", t.MAC, " ", t.From.Sub(began).Minutes(), " ", to)))
	}
	return lines
}

func (h *testHost) wantHistory(what string, q history.Query, want ...string) {
	h.tb.Helper()
	if got := h.historyLines(q); !slices.Equal(got, want) {
		h.tb.Errorf("%s: %q, want %q", what, got, want)
	}
}

// left returns the records on disk except those that outlive their pools: history, saved bindings and DHCP clients.
func (h *testHost) left() ([]store.Record, error) {
	h.tb.Helper()
	list, err := h.bolt.List(h.tb.Context(), "")
	return slices.DeleteFunc(list, func(r store.Record) bool {
		return strings.HasPrefix(r.Key, "history/") || strings.HasPrefix(r.Key, "ipam/kept/") || strings.HasPrefix(r.Key, "ipam/dhcp-clients/")
	}), err
}

func (h *testHost) after(d time.Duration) { h.clock = h.clock.Add(d) }

func TestHistoryRecordsAddressHoldersAcrossRestarts(t *testing.T) {
	h := newFrozenHost(t)
	id := h.do("pool local 10.1.0.0/24")
	pool, a := netip.MustParsePrefix("10.1.0.0/24"), netip.MustParseAddr("10.1.0.1")
	end1, end2 := strings.Repeat("1", 64), strings.Repeat("2", 64)
	h.addressFor(id, "/web", "")
	h.Assigned("", pool, a, end1, options.MAC{2, 0, 0, 0, 0, 1})
	h.Assigned("", pool, netip.MustParseAddr("10.1.0.77"), end1, options.MAC{}) // this address is not assigned, so the call is ignored
	h.after(5 * time.Minute)
	if err := h.sweepHistory(t.Context()); err != nil {
		t.Fatal(err)
	}
	h.restart()
	web := "10.1.0.1 web " + end1 + " 02:00:00:00:00:01 0 "
	h.wantHistory("after a restart", history.Query{}, web+"now")
	h.do("free " + id + " 10.1.0.1")
	h.after(time.Minute)
	h.addressFor(id, "stack_db.1.abcdefghijklmnopqrstuvwxy", "10.1.0.1")
	h.Assigned("", pool, a, end2, options.MAC{})
	h.after(time.Minute)
	h.addressFor(id, "mail", "")
	db := "10.1.0.1 stack_db.1.abcdefghijklmnopqrstuvwxy " + end2 + "  6 now"
	h.wantHistory("one after the other", history.Query{Address: a}, web+"5", db)
	for minute, want := range map[int][]string{-1: nil, 0: {web + "5"}, 4: {web + "5"}, 5: nil, 6: {db}} {
		at := time.Unix(1_800_000_000, 0).Add(time.Duration(minute) * time.Minute)
		h.wantHistory(fmt.Sprint("minute ", minute), history.Query{Address: a, Since: at, Until: at}, want...)
	}
	h.wantHistory("by name", history.Query{Who: "web"}, web+"5")
	h.wantHistory("by endpoint", history.Query{Who: end2[:12]}, db)
	h.wantHistory("by a short beginning", history.Query{Who: "1"})
	for _, mac := range []string{"02:00:00:00:00:01", "02-00-00-00-00-01", "020000000001"} {
		h.wantHistory("by MAC address", history.Query{Who: mac}, web+"5")
	}
	h.wantHistory("no prefix of another", history.Query{Address: netip.MustParseAddr("10.1.0.10")})

	// Deleting a network ends the history entries of its addresses, even if they were not released.
	h.do("unpool " + id)
	h.after(time.Minute)
	h.restart()
	if err := h.sweepHistory(t.Context()); err != nil {
		t.Fatal(err)
	}
	h.wantHistory("no network", history.Query{Address: netip.MustParseAddr("10.1.0.2")}, "10.1.0.2 mail   7 8")
	h.after(month + time.Second)
	if err := h.sweepHistory(t.Context()); err != nil {
		t.Fatal(err)
	}
	h.wantHistory("too old", history.Query{})
	if left, err := h.bolt.List(t.Context(), "history/"); err != nil || len(left) > 0 {
		t.Errorf("left %v %v", left, err)
	}
}

// Addresses assigned by a version without history get their entries from their address records. If history is off, no
// entries are kept.
func TestHistoryAdoptsAddressesAssignedWhileItWasOff(t *testing.T) {
	h := newFrozenHost(t)
	h.keep = -1
	h.restart()
	id := h.do("pool local 10.1.0.0/24")
	before := time.Now().Truncate(time.Second)
	h.addressFor(id, "web", "")
	if left, err := h.bolt.List(t.Context(), "history/"); err != nil || len(left) > 0 {
		t.Errorf("kept %v %v", left, err)
	}
	if _, err := h.History(t.Context(), history.Query{}); err == nil || !strings.Contains(err.Error(), "HISTORY=720h") {
		t.Error(err)
	}
	h.keep = 0
	h.restart()
	list, err := h.History(t.Context(), history.Query{})
	if err != nil || len(list) != 1 || list[0].Name != "web" || !list[0].To.IsZero() || list[0].From.Before(before) {
		t.Errorf("%+v %v", list, err)
	}
	h.keep = -1
	h.restart()
	if err := h.sweepHistory(t.Context()); err != nil {
		t.Fatal(err)
	}
	if left, err := h.bolt.List(t.Context(), "history/"); err != nil || len(left) > 0 {
		t.Errorf("kept %v %v", left, err)
	}
}

// The start and the end of a history entry are written in the same transaction as the address.
func TestHistoryNeedsNoExtraDiskWrite(t *testing.T) {
	h := newTestHost(t)
	id := h.do("pool local 10.1.0.0/24")
	f := &faulty{recordStore: h.store, at: -1}
	h.store.Store = f
	for _, line := range []string{"addr " + id, "free " + id + " 10.1.0.1"} {
		f.n = 0
		h.do(line)
		if f.n != 1 {
			t.Errorf("%s: %d calls to the store, want 1", line, f.n)
		}
	}
}

// Whatever fails and whenever the process dies, the history names the current holders, and only addresses that were
// granted.
func TestHistoryStaysCorrectAfterDiskFaults(t *testing.T) {
	for _, mode := range []string{"fail", "uncertain before", "uncertain after", "crash before", "crash after"} {
		for at := range 6 {
			h := newTestHost(t)
			id := h.do("pool local 10.1.0.0/24")
			var f *faulty
			h.wrap = func(r recordStore) recordStore {
				f = &faulty{recordStore: r, at: -1, mode: mode}
				return f
			}
			h.restart()
			f.n, f.at = 0, at
			granted := 0
			for range 2 {
				for _, line := range []string{"addr " + id + " 10.1.0.1", "addr " + id, "free " + id + " 10.1.0.1", "addr " + id + " 10.1.0.1"} {
					got := h.do(line)
					if f.dead {
						h.restart()
					}
					h.drainCleanups(t.Context())
					if strings.HasPrefix(got, "10.1.") {
						granted++
					}
				}
			}
			f.at = -1
			if err := h.sweepHistory(t.Context()); err != nil {
				t.Fatal(err)
			}
			var now []string
			list, err := h.History(t.Context(), history.Query{})
			for _, e := range list {
				if e.To.IsZero() {
					now = append(now, e.Address.String())
				}
			}
			slices.Sort(now)
			p := h.pool(space.Pool{Space: "weft-local", Prefix: netip.MustParsePrefix("10.1.0.0/24")})
			var taken []string
			for a := netip.MustParseAddr("10.1.0.1"); len(taken) < int(p.Len()); a = a.Next() {
				if p.Taken(a) {
					taken = append(taken, a.String())
				}
			}
			slices.Sort(taken)
			if err != nil || !slices.Equal(now, taken) {
				t.Errorf("%s at %d: %q have one, %q in the history: %+v %v", mode, at, taken, now, list, err)
			}
			if len(list) > granted+1 { // a crash after a write leaves one grant that did not reach the engine
				t.Errorf("%s at %d: %d granted, and the history has %+v", mode, at, granted, list)
			}
		}
	}
}

// counted is a store that counts batches.
type counted struct {
	recordStore
	n atomic.Int32
}

func (s *counted) Write(ctx context.Context, b store.Batch) (uint64, error) {
	s.n.Add(1)
	return s.recordStore.Write(ctx, b)
}

// The history writes the endpoints of several addresses together, because the next request waits for each commit. In
// the end, all endpoints are on disk.
func TestHistoryWriterBatchesEndpointUpdates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newTestHost(t)
		id := h.do("pool local 10.1.0.0/24")
		pool := netip.MustParsePrefix("10.1.0.0/24")
		const containers = 40
		a := pool.Addr()
		for range containers {
			h.do("addr " + id)
		}
		var s *counted
		h.wrap = func(r recordStore) recordStore {
			s = &counted{recordStore: r}
			return s
		}
		h.restart()
		s.n.Store(0)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		done := make(chan error, 1)
		go func() { done <- h.writeHistory(ctx) }()
		for range containers {
			a = a.Next()
			h.Assigned("", pool, a, "endpoint of "+a.String(), options.MAC{})
			time.Sleep(2 * time.Millisecond)
		}
		cancel()
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		if n := s.n.Load(); n > containers/4 {
			t.Errorf("%d writes", n)
		}
		h.restart()
		list, err := h.History(t.Context(), history.Query{})
		for _, e := range list {
			if e.Endpoint != "endpoint of "+e.Address.String() {
				t.Errorf("%s: endpoint %q", e.Address, e.Endpoint)
			}
		}
		if err != nil || len(list) != containers {
			t.Errorf("%d, %v", len(list), err)
		}
	})
}
