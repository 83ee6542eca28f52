package gossip

import (
	"runtime"
	"slices"
	"testing"
	"time"
)

// This test starts many hosts in one process. With WEFT_SOAK set, it has the supported size: 200 hosts, and 50 networks
// of 20 endpoints. It needs the fake clock: hosts that wait for a shared processor take each other for unreachable,
// and then exchange everything again.
func TestGossipConvergesAtScale(t *testing.T) {
	hosts, networks := 8, 10
	if soak() {
		hosts, networks = 200, 50
	}
	simulate(t, func(t *testing.T, w *wires) { testScale(t, w, hosts, networks) })
}

func testScale(t *testing.T, w *wires, hosts, networks int) {
	t.Helper()
	const (
		endpoints = 20
		settling  = 30 * time.Second       // the news of the starts still spreads during this time
		pace      = 100 * time.Millisecond // the time between the starts of two hosts
		limit     = 10 * time.Second
	)
	before := heap()
	// Endpoint e of network v is on host (7v + e) mod hosts.
	mine := make([]map[uint32][]int, hosts)
	for v := range uint32(networks) {
		for e := range endpoints {
			i := (7*int(v) + e) % hosts
			if mine[i] == nil {
				mine[i] = map[uint32][]int{}
			}
			mine[i][v+1] = append(mine[i][v+1], int(v)*endpoints+e)
		}
	}
	var nodes []*node
	on := map[uint32][]*node{}
	for i := range hosts {
		var peers []string
		for _, j := range []int{i - 1, i / 2} { // the configured peers form a chain and a binary tree
			if j >= 0 && j < i {
				peers = append(peers, nodes[j].addr.String())
			}
		}
		c := w.host(i, peers...)
		c.Keys = [][]byte{testKey(1)}
		x := w.run(t, c)
		for v, l := range mine[i] {
			x.set(v, l...)
			on[v] = append(on[v], x)
		}
		nodes = append(nodes, x)
		time.Sleep(pace)
	}
	complete := func() bool {
		for v, holders := range on {
			for _, x := range holders {
				if len(x.table.View(v).VTEPs) != len(holders)-1 || len(x.table.View(v).Forwards) < endpoints-(endpoints+hosts-1)/hosts {
					return false
				}
			}
		}
		return true
	}
	start := within(t, time.Minute, "all see all", complete)
	members := start + within(t, 5*time.Minute, "all are members", func() bool {
		return !slices.ContainsFunc(nodes, func(x *node) bool { return x.members() < hosts-1 })
	})
	t.Logf("%d hosts, %d networks of %d endpoints: all see all after %s, all are members after %s; %.0f kB per host",
		hosts, networks, endpoints, start, members, w.sent()/float64(hosts)/1e3)

	time.Sleep(time.Second)
	w.sent()
	time.Sleep(settling)
	t.Logf("in the %s after the last start: %.0f bytes per host and second", settling, w.sent()/float64(hosts)/settling.Seconds())

	var took []time.Duration
	changes := time.Now()
	for i := range 100 {
		v := uint32(i%networks + 1)
		x := on[v][i%len(on[v])]
		x.set(v, 10000+i)
		took = append(took, within(t, limit, "a change is everywhere", func() bool {
			return !slices.ContainsFunc(on[v], func(y *node) bool { return y != x && !y.sees(v, x, 10000+i) })
		}))
		time.Sleep(50*time.Millisecond - min(took[i], 50*time.Millisecond)) // make 20 changes per second
	}
	passed := time.Since(changes)
	if longest := slices.Max(took); longest >= firstPause {
		t.Errorf("a change needed a retransmission: it took %s", longest)
	}
	t.Logf("%.0f changes a second in all: %.0f bytes per host and second", 100/passed.Seconds(), w.sent()/float64(hosts)/passed.Seconds())
	t.Logf("%.0f kB of memory per host, %d goroutines", float64(heap()-before)/float64(hosts)/1e3, runtime.NumGoroutine()/hosts)

	last := nodes[hosts-1]
	last.stop()
	unreachable := within(t, limit, "a stopped host is unreachable everywhere", func() bool {
		return !slices.ContainsFunc(nodes[:hosts-1], func(x *node) bool { return !x.unreachable(last) })
	})
	t.Logf("a stopped host is unreachable everywhere after %s", unreachable)
	for _, x := range nodes[:hosts-1] {
		if lines := x.logged("is unreachable"); len(lines) > 1 {
			t.Errorf("%s took a running host for unreachable: %q", x.name, lines)
		}
	}
}

// sent returns how many bytes all hosts have sent since the last call.
func (w *wires) sent() float64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	sum := 0
	for _, n := range w.bytes {
		sum += n
	}
	clear(w.bytes)
	return float64(sum)
}

func heap() uint64 {
	runtime.GC()
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapInuse + m.StackInuse
}
