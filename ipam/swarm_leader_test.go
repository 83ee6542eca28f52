package ipam

import (
	"fmt"
	"strings"
	"sync"
	"testing"
)

// A pool that a new swarm pool displaces is deleted with all its records, even if the disk fails at first.
func TestDisplacedSwarmPoolLeavesNoRecords(t *testing.T) {
	for _, mode := range []string{"none", "fail", "uncertain before", "uncertain after"} {
		for at := range 2 {
			h := newTestHost(t)
			f := &faulty{recordStore: h.store, at: -1, mode: mode}
			h.store.Store = f
			old := h.do("pool global 10.1.0.0/24")
			h.do("gw " + old)
			h.do("addr " + old)
			h.Elected()
			f.n = 0
			if mode != "none" {
				f.at = at
			}
			got := h.do("pool global 10.1.0.0/16")
			if failed := strings.HasPrefix(got, "error"); failed != (mode != "none") {
				t.Errorf("%s at %d: %s", mode, at, got)
			}
			if n := h.drainCleanups(t.Context()); n != 0 {
				t.Errorf("%s at %d: %d left", mode, at, n)
			}
			if got := h.do("pool global 10.1.0.0/16"); got != "weft-global,10.1.0.0/16" {
				t.Errorf("%s at %d, again: %s", mode, at, got)
			}
			left, err := h.left()
			if err != nil || len(left) != 1 || left[0].Key != poolPrefix+"weft-global,10.1.0.0/16" {
				t.Errorf("%s at %d: left %v, error %v", mode, at, left, err)
			}
		}
	}
}

// The repeated request for a swarm pool races with requests for overlapping pools. Whichever comes first, only one pool
// is granted.
func TestOnlyOneOfRacingOverlappingSwarmPoolsWins(t *testing.T) {
	for range 50 {
		h := newTestHost(t)
		old := h.do("pool global 10.1.0.0/24")
		h.do("addr " + old + " 10.1.0.7")
		h.Elected()
		calls := []string{"pool global 10.1.0.0/24", "addr " + old + " 10.1.0.7", "pool global 10.1.0.0/16", "pool global 10.1.0.0/25"}
		got := make([]string, len(calls))
		var wg sync.WaitGroup
		for n, call := range calls {
			wg.Go(func() { got[n] = h.do(call) })
		}
		wg.Wait()
		var pools []string
		for _, p := range h.Status(t.Context()).Pools {
			pools = append(pools, p.ID)
		}
		granted := 0
		for _, n := range []int{0, 2, 3} {
			if !strings.HasPrefix(got[n], "error") {
				granted++
			}
		}
		if len(pools) != 1 || granted != 1 {
			t.Fatalf("pools %q after %s", pools, fmt.Sprintf("%q", got))
		}
	}
}

func TestUnconfirmedSwarmAddressGoesToOnlyOneTask(t *testing.T) {
	for range 50 {
		h := newTestHost(t)
		const id = "weft-global,10.1.0.0/30"
		h.do("pool global 10.1.0.0/30")
		h.do("gw " + id)
		h.do("addr " + id)
		h.Elected()
		h.do("pool global 10.1.0.0/30")
		calls := []string{"addr " + id, "addr " + id}
		got := make([]string, len(calls))
		var wg sync.WaitGroup
		for n, call := range calls {
			wg.Go(func() { got[n] = h.do(call) })
		}
		wg.Wait()
		if (got[0] == "10.1.0.2/30") == (got[1] == "10.1.0.2/30") {
			t.Fatalf("got %q", got)
		}
	}
}
