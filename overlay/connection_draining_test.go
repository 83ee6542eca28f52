package overlay

import (
	"context"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

func TestSlowSuccessorTakesOverBeforeDrainingTaskGetsItsSignal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		addr := func(last byte) netip.Addr { return netip.AddrFrom4([4]byte{10, 44, 1, last}) }
		endpoint := func(id string, last byte) record.Endpoint {
			return record.Endpoint{ID: id, MAC: datapath.MAC{2, last}, Timestamp: 1, Addrs: []netip.Prefix{netip.PrefixFrom(addr(last), 16)}}
		}
		var listed atomic.Bool
		b := newFakeHost(t)
		b.tasks = func(context.Context, string) (map[string]Task, error) {
			tasks := map[string]Task{"old": {Service: addr(9), ID: "task1"}}
			if listed.Load() {
				tasks["new"] = Task{Service: addr(9), ID: "task2"}
			}
			return tasks, nil
		}
		b.start(JoinConfig{})
		const startTime = 5 * time.Minute
		b.c.c.WatchTasks = func(ctx context.Context, healthy func(), _ func([]string)) error {
			time.Sleep(startTime)
			listed.Store(true)
			healthy()
			<-ctx.Done()
			return ctx.Err()
		}
		n := testNetwork(4242)
		if err := b.c.Admit(t.Context(), &n); err != nil {
			t.Fatal(err)
		}
		b.c.Publish(n, []record.Endpoint{endpoint("old", 2), endpoint("new", 3)})
		b.run()
		time.Sleep(startTime)
		// The second request, of another manager, must not undo the first.
		for _, request := range []string{`{"Drain":["task1"]}`, `{"Drain":["elsewhere"]}`} {
			if b.c.ServeSwarmRequest([]byte(request)) == nil {
				t.Errorf("%s gets no response", request)
			}
		}
		time.Sleep(200 * time.Millisecond)
		if got := b.c.table.View(n.VNI).Services[addr(9)]; len(got) != 1 || got[0] != addr(3) {
			t.Errorf("new connections go to %v, want %s", got, addr(3))
		}
	})
}

func TestMalformedSwarmRequestGetsNoResponse(t *testing.T) {
	if response := newFakeHost(t).c.ServeSwarmRequest([]byte(`{"Drain":1}`)); response != nil {
		t.Errorf("the response is %s", response)
	}
}
