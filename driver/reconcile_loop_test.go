package driver

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weftnet/weft/internal/datapath"
)

// TestRunLogsEachRepairOnce checks that the loop repairs another program's damage, and later reconciliations do not log
// it again.
func TestRunLogsEachRepairOnce(t *testing.T) {
	r := newRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", ""))
	r.kernel.mu.Lock()
	r.kernel.bridges = map[string]datapath.Bridge{}
	r.kernel.mu.Unlock()
	said := func() (n int) {
		for _, e := range r.log.AllEntries() {
			if strings.HasPrefix(e.Message, "repaired: ") {
				n++
			}
		}
		return n
	}
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		runInBubble(ctx, r.d)
		time.Sleep(period + time.Second)
		first := said()
		if first == 0 {
			t.Error("the bridge is not repaired")
		}
		time.Sleep(10 * period)
		if again := said(); again != first {
			t.Errorf("said %d times, then %d times", first, again)
		}
		cancel()
		synctest.Wait()
	})
}

// runInBubble starts the repair loop inside a synctest bubble. The bubble's clock only advances while the loop waits
// for channels that were made in the bubble.
func runInBubble(ctx context.Context, d *Driver) {
	d.lentPortsDue = make(chan struct{}, 1)
	d.reconcileDue = make(chan struct{}, 1)
	go func() { _ = d.Run(ctx) }() // Run only returns nil.
}

// busyKernel takes a second for each call of Owned, and counts the calls.
type busyKernel struct {
	kernel
	reads *atomic.Int32
}

func (k busyKernel) Owned(ctx context.Context) (datapath.State, error) {
	time.Sleep(time.Second)
	k.reads.Add(1)
	return k.kernel.Owned(ctx)
}

func TestSlowReconcileDoesNotDelayTheNext(t *testing.T) {
	r := newRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", ""))
	var reads atomic.Int32
	idle := r.d.kernel
	r.d.kernel = busyKernel{idle, &reads}
	defer func() { r.d.kernel = idle }()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		runInBubble(ctx, r.d)
		time.Sleep(period + 5*time.Second)
		first := reads.Load()
		time.Sleep(period)
		if now := reads.Load(); first == 0 || now != 2*first {
			t.Errorf("%d readings after one period, %d after two", first, now)
		}
	})
}

func TestBootLogsOneLineForAllSetElements(t *testing.T) {
	r, _ := newSpanningRig(t)
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", lanOnlyOptions))
	r.stop()
	r.kernel = newFakeKernel(r.faults)
	r.host = newFakeHost(r.kernel, 1450)
	r.start()
	var lines []string
	for _, e := range r.log.AllEntries() {
		if strings.HasPrefix(e.Message, "restored: nft add element ") {
			lines = append(lines, e.Message)
		}
	}
	if len(lines) != 1 || !strings.Contains(lines[0], " set elements in all") {
		t.Errorf("%d lines, want one with a count: %q", len(lines), lines)
	}
}

func TestRemovingNetworkEndsItsRepairErrorAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newMemoryRig(t, func(*testConfig) {})
		r.kernel.foreign["br0"] = true
		r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"bridge":"br0"}`))
		delete(r.kernel.foreign, "br0")
		if _, err := r.d.Reconcile(t.Context()); err == nil {
			t.Fatal("the missing bridge is not reported")
		}
		runInBubble(t.Context(), r.d)
		r.must("DeleteNetwork", `{"NetworkID":"`+net1+`"}`)
		synctest.Wait()
		if s, err := r.d.Status(t.Context()); err != nil || s.Drift.Error != "" {
			t.Errorf("the status says %q, %v", s.Drift.Error, err)
		}
	})
}
