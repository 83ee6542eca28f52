package overview

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/datapath"
)

// TestWatch: all clients share a snapshot for a second, and a client that disconnects does not affect the others.
func TestWatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		looks, broken := 0, errors.New("no counters")
		w := NewWatch(func(ctx context.Context) (Host, error) {
			looks++
			time.Sleep(100 * time.Millisecond)
			if end, ok := ctx.Deadline(); !ok || time.Until(end) > time.Minute {
				t.Error("a look may take for ever")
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
		if _, err := w.Look(gone); err != nil {
			t.Errorf("a look that others share ended with its client: %v", err)
		}
		l, err := w.Look(t.Context())
		if err != nil || looks != 1 {
			t.Fatalf("%d looks, %v", looks, err)
		}
		if l.Traffic["wfe1"].In.Bytes != 7 || l.Traffic["inside"] != nil || len(l.Traffic) != 2 || !errors.Is(l.Uncounted, broken) {
			t.Errorf("traffic %v, %v", l.Traffic, l.Uncounted)
		}
		time.Sleep(snapshotTTL)
		if _, err := w.Look(t.Context()); err != nil || looks != 2 {
			t.Errorf("after a second: %d looks, %v", looks, err)
		}
		w.turn <- struct{}{}
		if _, err := w.Look(gone); !errors.Is(err, context.Canceled) {
			t.Errorf("a client that is gone waits: %v", err)
		}
	})
}
