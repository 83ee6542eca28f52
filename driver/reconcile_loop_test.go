package driver

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weftnet/weft/internal/datapath"
)

// TestRunSaysOnce: the loop repairs another program's damage, and later reconciliations do not log it again.
func TestRunSaysOnce(t *testing.T) {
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
		go func() { _ = r.d.Run(ctx) }() // it returns nil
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
