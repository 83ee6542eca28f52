package ipam

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/internal/records"
	"github.com/weftnet/weft/ipam/space"
)

// newStranded returns a test host with a full pool of six addresses that have had no endpoint for an hour.
func newStranded(t *testing.T) (h *testHost, id string) {
	t.Helper()
	h = newTestHost(t)
	id = h.do("pool local 10.1.0.0/29")
	h.hold("10.1.0.0/29", localID)
	for range 6 {
		h.do("addr " + id)
	}
	h.networks.Used = func(netip.Prefix) (func(netip.Addr) string, bool) {
		return func(netip.Addr) string { return "" }, true
	}
	h.now = func() time.Time { return time.Now().Add(time.Hour) }
	return h, id
}

// onDelete runs a function after each address that is freed.
type onDelete struct {
	recordStore
	do func(key string)
}

func (s onDelete) Write(ctx context.Context, b store.Batch) (uint64, error) {
	rev, err := s.recordStore.Write(ctx, b)
	for _, key := range b.Delete {
		s.do(key)
	}
	return rev, err
}

// If a stranded address is freed and assigned again while other stranded addresses are being freed, it is not freed a
// second time.
func TestStrandedSweepSparesReassignedAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, id := newStranded(t)
		good, h2, last := h.store, h, netip.MustParseAddr("10.1.0.6")
		key := space.Pool{Space: "weft-local", Prefix: netip.MustParsePrefix("10.1.0.0/29")}
		h.store.Store = onDelete{good, func(k string) {
			if k != records.AddressKey(key, netip.MustParseAddr("10.1.0.1")) {
				return
			}
			h2.do("free " + id + " " + last.String())
			h2.now = time.Now // the new assignment must carry the real time, so that it counts as fresh
			if got := h2.do("addr " + id + " " + last.String()); got != last.String()+"/29" {
				t.Error(got)
			}
		}}
		if _, err := h.Execute(t.Context(), Order{Do: "release", Stranded: true}); err != nil {
			t.Error(err)
		}
		if !h.pool(key).Taken(last) {
			t.Errorf("%s was taken away from who was given it just now", last)
		}
	})
}

// A container that needs an address does not wait until all stranded addresses are freed. On the nodes of a swarm,
// these belong to tasks that ended with the engine.
func TestFullPoolFreesOnlyOneStrandedAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, network := range []string{localID, swarmID} {
			h, id := newStranded(t)
			h.hold("10.1.0.0/29", network)
			if got := h.do("addr " + id); got != "10.1.0.1/29" {
				t.Error(got)
			}
			if n := h.Status(t.Context()).Pools[0].Used; n != 6 {
				t.Errorf("%d used, want 6", n)
			}
		}
	})
}

func TestClockJumpDoesNotStrandAddresses(t *testing.T) {
	h, _ := newStranded(t)
	list, err := h.bolt.List(t.Context(), addressPrefix)
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range list { // pretend that the clock was two hours behind at the assignment
		at := strings.Index(string(r.Value), `"Created":"`)
		v := string(r.Value[:at]) + fmt.Sprintf(`"Created":%q}`, time.Now().Add(-2*time.Hour).UTC().Format(time.RFC3339))
		if err := h.bolt.Set(t.Context(), r.Key, []byte(v)); err != nil {
			t.Fatal(err)
		}
	}
	h.now = time.Now
	if s := h.Status(t.Context()).Pools[0].Stranded; s != nil {
		t.Errorf("stranded: %v", s)
	}
}

func TestFailedStrandedReleaseReportsFreedAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, _ := newStranded(t)
		h.store.Store = &faulty{recordStore: h.store, at: 1, mode: "fail"}
		_, err := h.Execute(t.Context(), Order{Do: "release", Stranded: true})
		if err == nil || !strings.Contains(err.Error(), "free again: 10.1.0.1 before that") {
			t.Error(err)
		}
	})
}

func TestUnreadableShutdownRecordDoesNotBlockStart(t *testing.T) {
	for _, v := range []string{"{", `{"Version":9}`} {
		h := newTestHost(t)
		if err := h.bolt.Set(t.Context(), shutdownKey, []byte(v)); err != nil {
			t.Fatal(err)
		}
		h.restart()
		if left, err := h.bolt.List(t.Context(), shutdownKey); err != nil || len(left) > 0 {
			t.Errorf("left %v, %v", left, err)
		}
	}
}

// A container that starts while a pool is full must not get the address that the engine is just releasing before that
// release arrives: the next container would get the address too.
func TestFullPoolWaitsForEnginesPendingRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, id := newStranded(t)
		var gone atomic.Bool // whether the endpoint of 10.1.0.3 is gone
		h.networks.Used = func(netip.Prefix) (func(netip.Addr) string, bool) {
			return func(a netip.Addr) string {
				if gone.Load() && a.As4()[3] == 3 {
					return ""
				}
				return "endpoint e"
			}, true
		}
		gone.Store(true)
		var engine sync.WaitGroup
		engine.Go(func() {
			time.Sleep(leaveTime / 5)
			h.do("free " + id + " 10.1.0.3")
		})
		if got := h.do("addr " + id); got != "10.1.0.3/29" {
			t.Error(got)
		}
		gone.Store(false)
		engine.Wait()
		if got := h.do("addr " + id); !strings.Contains(got, "no free address left") {
			t.Errorf("two containers have %s", got)
		}
	})
}

// After a crash, the engine of a swarm node requests the pool again, and addresses for new tasks, without having
// released any. Names keep their addresses, and the addresses of other old tasks do not fill the pool.
func TestSwarmNodeReusesOldTaskAddressesAfterCrash(t *testing.T) {
	h := newTestHost(t)
	request := func() string { return h.do("pool local 10.1.0.0/29 sub 10.1.0.4/31") }
	id := request()
	for _, l := range []string{"gw " + id + " 10.1.0.1", "addr " + id + " for web", "addr " + id} {
		if got := h.do(l); strings.HasPrefix(got, "error") {
			t.Fatal(got)
		}
	}
	h.restart()
	has := h.withEndpoints("10.1.0.0/29")
	h.hold("10.1.0.0/29", swarmID)
	if got := request(); got != id {
		t.Fatal(got)
	}
	for _, c := range [][2]string{
		{"gw " + id + " 10.1.0.1", "10.1.0.1/29"}, {"addr " + id + " for web", "10.1.0.4/29"},
		{"addr " + id, "10.1.0.5/29"}, {"addr " + id, "error: no free address…"},
	} {
		got := h.do(c[0])
		if !matches(got, c[1]) {
			t.Errorf("%s: %s, want %s", c[0], got, c[1])
		}
		has[strings.TrimSuffix(got, "/29")] = true
	}
}

// A swarm network that shares the LAN with another network gets its auxiliary address again, and the other network's
// containers keep their addresses.
func TestSwarmNetworkRegainsAuxAddressAfterCrash(t *testing.T) {
	h := newTestHost(t)
	other, id := h.do("pool local 10.1.0.0/24 sub 10.1.0.0/25"), h.do("pool local 10.1.0.0/24 sub 10.1.0.128/25")
	for _, l := range []string{"addr " + other, "addr " + other + " 10.1.0.9", "addr " + id + " 10.1.0.10"} {
		if got := h.do(l); strings.HasPrefix(got, "error") {
			t.Fatal(got)
		}
	}
	h.restart()
	h.hold("10.1.0.0/24", localID, swarmID)
	h.networks.Used = func(netip.Prefix) (func(netip.Addr) string, bool) {
		return func(a netip.Addr) string {
			return map[string]string{"10.1.0.1": "endpoint e", "10.1.0.9": "endpoint f", "10.1.0.10": "any words"}[a.String()]
		}, true
	}
	h.networks.Auxiliary = func(netip.Prefix) map[netip.Addr]bool {
		return map[netip.Addr]bool{netip.MustParseAddr("10.1.0.10"): true}
	}
	if got := h.do("pool local 10.1.0.0/24 sub 10.1.0.128/25"); got != id {
		t.Fatal(got)
	}
	for a, want := range map[string]string{"10.1.0.9": "error: …in use…", "10.1.0.10": "10.1.0.10/24"} {
		if got := h.do("addr " + id + " " + a); !matches(got, want) {
			t.Errorf("%s: %s, want %s", a, got, want)
		}
	}
}

// A container was stopped while the plugin was disabled, so its address was never released. The container is started
// again with --ip.
func TestContainerStoppedDuringDowntimeRegainsItsIP(t *testing.T) {
	for name, c := range map[string]struct {
		age  time.Duration // age of the address when the process starts
		user string
		want string
	}{
		"stopped":          {time.Hour, "", "10.1.0.2/24"},
		"running":          {time.Hour, "endpoint e", "error: address 10.1.0.2 of pool 10.1.0.0/24 is in use"},
		"endpoint to come": {time.Second, "", "error: address 10.1.0.2 of pool 10.1.0.0/24 is in use"},
	} {
		t.Run(name, func(t *testing.T) {
			h := newTestHost(t)
			h.more = func(c2 *testConfig) {
				c2.Used = func(netip.Prefix) (func(netip.Addr) string, bool) {
					return func(netip.Addr) string { return c.user }, true
				}
			}
			id := h.do("pool local 10.1.0.0/24")
			h.hold("10.1.0.0/24", localID)
			h.do("addr " + id + " 10.1.0.2")
			h.clock = time.Now().Add(c.age)
			h.restart()
			if got := h.do("addr " + id + " 10.1.0.2"); !strings.HasPrefix(got, c.want) {
				t.Errorf("%s, want %s", got, c.want)
			}
		})
	}
}

// The engine stops a container whose records weft had removed, while another container has its address.
func TestStaleReleaseSparesAddressOfNewContainer(t *testing.T) {
	h := newTestHost(t)
	held := true
	h.more = func(c *testConfig) { c.Holds = func(context.Context, netip.Prefix, netip.Addr) bool { return held } }
	h.restart()
	id := h.do("pool local 10.1.0.0/24")
	h.do("addr " + id + " 10.1.0.2")
	h.do("free " + id + " 10.1.0.2")
	if got := h.do("addr " + id + " 10.1.0.2"); !strings.Contains(got, "is in use") {
		t.Errorf("a third container gets the address: %s", got)
	}
	held = false // now the endpoint that has the address is deleted
	h.do("free " + id + " 10.1.0.2")
	if got := h.do("addr " + id + " 10.1.0.2"); got != "10.1.0.2/24" {
		t.Error(got)
	}
}
