package hoststatus

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/datapath"
)

// All clients share a snapshot for a second, and a client that disconnects does not affect the others.
func TestWatchSharesOneSnapshotPerSecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		snapshots, broken := 0, errors.New("no counters")
		w := NewWatch(func(ctx context.Context) (Host, error) {
			snapshots++
			time.Sleep(100 * time.Millisecond)
			if end, ok := ctx.Deadline(); !ok || time.Until(end) > time.Minute {
				t.Error("a snapshot may take for ever")
			}
			h := Empty()
			h.Endpoints = []status.Endpoint{{Link: "wfe1"}, {Link: "inside"}}
			return h, ctx.Err()
		}, func(each func(string, datapath.Traffic)) error {
			each("wfe1", datapath.Traffic{In: datapath.Count{Bytes: 7}})
			each("eth0", datapath.Traffic{})
			return broken
		})
		gone, leave := context.WithCancel(t.Context())
		time.AfterFunc(50*time.Millisecond, leave)
		if _, err := w.Snapshot(gone); err != nil {
			t.Errorf("a snapshot that others share ended with its client: %v", err)
		}
		l, err := w.Snapshot(t.Context())
		if err != nil || snapshots != 1 {
			t.Fatalf("%d snapshots, %v", snapshots, err)
		}
		if l.Traffic["wfe1"].In.Bytes != 7 || l.Traffic["inside"] != nil || len(l.Traffic) != 2 || !errors.Is(l.Uncounted, broken) {
			t.Errorf("traffic %v, %v", l.Traffic, l.Uncounted)
		}
		time.Sleep(snapshotTTL)
		if _, err := w.Snapshot(t.Context()); err != nil || snapshots != 2 {
			t.Errorf("after a second: %d snapshots, %v", snapshots, err)
		}
		w.lock <- struct{}{}
		if _, err := w.Snapshot(gone); !errors.Is(err, context.Canceled) {
			t.Errorf("a client that is gone waits: %v", err)
		}
	})
}
