package driver

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weftnet/weft/internal/datapath"
)

// undoingKernel reports the same damage after each repair, and counts the repairs.
type undoingKernel struct {
	kernel
	damage  func(*datapath.State)
	repairs *atomic.Int32
}

func (k undoingKernel) Owned(ctx context.Context) (datapath.State, error) {
	s, err := k.kernel.Owned(ctx)
	k.damage(&s)
	return s, err
}

func (k undoingKernel) Ensure(context.Context, datapath.State) ([]string, error) {
	k.repairs.Add(1)
	return []string{"again"}, nil
}

func TestEndlessRepairBacksOffUnlessItKeepsSomethingClosed(t *testing.T) {
	const interval = 2 * maxWait
	const reports = int32(2 * period / interval)
	for name, c := range map[string]struct {
		damage func(*datapath.State)
		want   int32
	}{
		"link":              {func(s *datapath.State) { s.Bridges[0].Down = true }, 2},
		"loopback filter":   {func(s *datapath.State) { s.Bridges[0].Open = true }, reports},
		"link and firewall": {func(s *datapath.State) { s.Bridges[0].Down, s.Elements = true, nil }, reports},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", ""))
			var repairs atomic.Int32
			intact, now := r.d.kernel, r.d.now
			defer func() { r.d.kernel, r.d.now = intact, now }()
			r.d.kernel, r.d.now = undoingKernel{intact, c.damage, &repairs}, time.Now
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				damaged := make(chan struct{})
				r.d.damaged = damaged
				runInBubble(ctx, r.d)
				twoPeriods := func() int32 {
					for range reports {
						damaged <- struct{}{}
						time.Sleep(interval)
					}
					return repairs.Swap(0)
				}
				repeating := func() bool { return len(r.d.statusFromMemory().Drift.Repeating) > 0 }
				if got := twoPeriods(); got != reports || repeating() {
					t.Errorf("at first: %d repairs, want %d; repeating %t", got, reports, repeating())
				}
				twoPeriods()
				if got := twoPeriods(); got != c.want || !repeating() {
					t.Errorf("later: %d repairs, want %d; repeating %t", got, c.want, repeating())
				}
				cancel()
				time.Sleep(endlessPause)
				if repeating() {
					t.Error("the status still has the repair after it has ended")
				}
			})
		})
	}
}

func TestAlternatingEndlessRepairsBothBackOff(t *testing.T) {
	bridge := func(name string) datapath.State { return datapath.State{Bridges: []datapath.Bridge{{Name: name}}} }
	var h repairHistory
	var now time.Time
	for range endlessCount {
		now = now.Add(period)
		h.add(now, []string{"a"}, bridge("a"))
		h.add(now, []string{"b"}, bridge("b"))
	}
	for name, want := range map[string]bool{"a": true, "b": true, "c": false} {
		if got := h.covers(now, bridge(name)); got != want {
			t.Errorf("bridge %s: covered %t, want %t", name, got, want)
		}
	}
}
