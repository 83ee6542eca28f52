package tunnelmon

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	logtest "github.com/sirupsen/logrus/hooks/test"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
)

func TestPathMTUSearchNeedsFewProbes(t *testing.T) {
	for _, c := range []struct{ want, carries, guess, maxProbes int }{
		{1500, 1500, 0, 1}, {1500, 9000, 1428, 1}, {1500, 1428, 0, 11}, {1500, 1428, 1428, 3}, {1500, 1400, 1428, 12},
		{9000, 1500, 0, 14}, {1280, 1279, 0, 11}, {576, 576, 0, 0},
	} {
		probes := 0
		got := searchMTU(c.want, c.guess, func(size int) (bool, bool) {
			probes++
			return size <= c.carries, true
		})
		if want := max(minPathMTU, min(c.want, c.carries)); got != want || probes > c.maxProbes {
			t.Errorf("%+v: found %d with %d questions", c, got, probes)
		}
	}
	if got := searchMTU(1500, 0, func(size int) (bool, bool) { return false, size == 1500 }); got != 0 {
		t.Errorf("a host that no longer answers has %d", got)
	}
}

// newMonitorWithPeer returns the Monitor of host a with the peer b, a plain network 42 and an encrypted one 43, and their links.
func newMonitorWithPeer(t *testing.T, now time.Time) (*Monitor, []string) {
	t.Helper()
	nets := map[uint32]record.Network{}
	for _, vni := range []uint32{42, 43} {
		n := testNetwork(vni)
		n.Port, n.Underlay = 4793, vtep(0)
		if vni == 43 {
			n.Options.Encrypted, n.Port = record.EncryptWireGuard, datapath.EncryptedPort
		}
		nets[vni] = n
	}
	x := newMonitor("a", 10*time.Second)
	links := x.update([]cluster.Peer{{ID: "b", Name: "b", VTEP: vtep(1), Networks: []uint32{42, 43}, WireGuard: &datapath.PeerState{}}}, nets, now)
	if len(links) != 2 {
		t.Fatalf("links %v", links)
	}
	for _, h := range x.hosts {
		h.answered = now
	}
	return x, links
}

func mtu1500(record.Encryption) int { return 1500 }

// Networks adopt a path MTU once it has been stable for a minute. Networks with another kind of encryption are not
// affected.
func TestPathMTUAppliesOnceStableForAMinute(t *testing.T) {
	now, u := time.Now(), datapath.Underlay{Addr: vtep(0), Link: "tinc0", MTU: 1500}
	x, _ := newMonitorWithPeer(t, now)
	plain := testNetwork(42)
	encrypted := plain
	encrypted.Options.Encrypted = record.EncryptWireGuard
	due := x.due(mtu1500, now)
	w := tunnelKey{id: "b"}
	if len(due) != 2 {
		t.Fatalf("due %+v", due)
	}
	limits := func(when string, after time.Duration, want int, what string) {
		t.Helper()
		if l := x.Limit(plain, u, now.Add(after)); l.NetworkMTU != want || l.Source != what {
			t.Errorf("%s: limit %+v, want %d by %s", when, l, want, what)
		}
	}
	for n, want := range []string{"0 false", "1428 true", "1428 false"} {
		carries, dropped := x.recordMeasurement(w, due[w], 1428, now.Add(time.Duration(n-1)*10*time.Second))
		if got := fmt.Sprint(carries, dropped); got != want {
			t.Errorf("measurement %d: %s, want %s", n, got, want)
		}
	}
	limits("at first", StableTime-1, 1450, "tinc0")
	limits("after a minute", StableTime, 1378, "the path to host b")
	if l := x.Limit(encrypted, u, now.Add(StableTime)); l.NetworkMTU != 1350 {
		t.Errorf("the encrypted network has %+v", l)
	}
	other := plain
	other.VNI = 44
	if l := x.Limit(other, u, now.Add(StableTime)); l.NetworkMTU != 1450 {
		t.Errorf("a network that the other host has not has %+v", l)
	}
	if carries, _ := x.recordMeasurement(w, due[w], 0, now.Add(StableTime)); carries != 1428 {
		t.Errorf("the host does not answer: the kernel is told %d", carries)
	}
	limits("the host does not answer", 2*StableTime, 1378, "the path to host b")
	if got := x.Counters("b").MTU; got != 1428 {
		t.Errorf("the status says %d", got)
	}
	x.recordMeasurement(w, due[w], 1500, now.Add(StableTime))
	limits("the path is better", 2*StableTime, 1450, "tinc0")
	if got := x.Counters("b").MTU; got != 0 {
		t.Errorf("the status says %d", got)
	}
}

// A path MTU that was measured once, not confirmed for a minute, or measured on another interface lowers no network's
// MTU, because lowering is permanent.
func TestUnconfirmedPathMTUIsIgnored(t *testing.T) {
	type result struct{ after, want, size int } // the field after is in seconds; want and size are in bytes
	for name, c := range map[string]struct {
		results []result
		size    int
	}{
		"narrow":                    {[]result{{0, 1500, 1428}, {10, 1500, 1428}, {30, 1500, 1428}}, 1428},
		"once, then no answer":      {[]result{{0, 1500, 1428}, {10, 1500, 0}, {30, 1500, 0}}, 1500},
		"twice, then no answer":     {[]result{{0, 1500, 1428}, {10, 1500, 1428}, {30, 1500, 0}}, 1500},
		"once less":                 {[]result{{0, 1500, 1428}, {10, 1500, 1428}, {70, 1500, 600}}, 1428},
		"once less, then no answer": {[]result{{0, 1500, 1428}, {10, 1500, 1428}, {70, 1500, 600}, {80, 1500, 0}}, 1428},
		"another interface":         {[]result{{0, 1280, 1280}, {10, 1280, 1280}, {70, 1500, 0}}, 1500},
		"two sizes by turns":        {[]result{{0, 1500, 1428}, {10, 1500, 1451}, {20, 1500, 1428}, {30, 1500, 1451}, {40, 1500, 1428}}, 1451},
	} {
		now := time.Now()
		x, _ := newMonitorWithPeer(t, now)
		for _, r := range c.results {
			w := tunnelKey{id: "b"}
			p := x.hosts[w].path
			p.want = r.want
			x.recordMeasurement(w, p, r.size, now.Add(time.Duration(r.after)*time.Second))
		}
		n := testNetwork(42)
		if l := x.Limit(n, datapath.Underlay{Addr: vtep(0), Link: "eth0", MTU: 1500}, now.Add(time.Hour)); l.PathMTU != c.size {
			t.Errorf("%s: networks follow %d, want %d", name, l.PathMTU, c.size)
		}
	}
}

// Paths are measured soon after a change, then less and less often, but always before the kernel's cached MTU expires.
func TestPathMTUMeasurementsBackOff(t *testing.T) {
	begin := time.Now()
	x, _ := newMonitorWithPeer(t, begin)
	w := tunnelKey{id: "b"}
	var at []time.Duration
	for after := time.Duration(0); after < time.Hour; after += time.Second {
		if p, ok := x.due(mtu1500, begin.Add(after))[w]; ok {
			x.recordMeasurement(w, p, 1428, begin.Add(after))
			at = append(at, after)
		}
	}
	if at[1] > 10*time.Second || at[3] > StableTime+10*time.Second || len(at) > 20 {
		t.Errorf("measured at %v", at)
	}
	for i := range at[1:] {
		if at[i+1]-at[i] > 9*time.Minute { // the kernel caches a path MTU for 10 minutes
			t.Errorf("measured at %v", at)
		}
	}
	if _, ok := x.due(func(record.Encryption) int { return 1400 }, begin.Add(at[len(at)-1]))[w]; !ok {
		t.Error("not measured after another MTU of the interface")
	}
}

// A host replies only to probes of known hosts, only to their own address, and at a limited rate. It ignores all other
// messages.
func TestMTUProbeRepliesAreLimitedToKnownHosts(t *testing.T) {
	now := time.Now()
	x, links := newMonitorWithPeer(t, now)
	for n := range maxReplies + 10 {
		to, reply := x.handleProbe(links[0], probe(typeProbe, "b", 1400))
		if (reply != nil) != (n < maxReplies) {
			t.Fatalf("the answer to probe %d: %x", n, reply)
		}
		if reply != nil && (to.To != vtep(1) || len(reply) > 20) {
			t.Fatalf("%d bytes to %s", len(reply), to.To)
		}
	}
	for _, payload := range [][]byte{probe(typeProbe, "stranger", 1400), probe(typeProbe, "", 0),
		probe(4, "b", 1400), {typeProbe}, {typeProbe, 255, 'b'}, nil} {
		if _, reply := x.handleProbe(links[1], payload); reply != nil {
			t.Errorf("answered %x", payload)
		}
	}
	for range 3 * maxReplies { // unread replies must not block the receiver
		x.handleProbe(links[0], probe(typeProbeReply, "b", 1400))
	}
	// An earlier release mistakes neither the probe nor the reply for a heartbeat.
	for _, version := range []byte{typeProbe, typeProbeReply} {
		x.handleHeartbeat(links[0], probe(version, "b", 1400))
	}
	if got := x.Counters("b").Received; got != 0 {
		t.Errorf("%d heartbeats", got)
	}
}

// No received message causes a panic, or a reply that is larger than the message.
func FuzzHandleProbe(f *testing.F) {
	f.Add(probe(typeProbe, "b", 1400))
	f.Add(probe(typeProbeReply, "b", 0))
	f.Add(probe(typeProbe, strings.Repeat("b", 255), 1400))
	f.Fuzz(func(t *testing.T, payload []byte) {
		x, links := newMonitorWithPeer(t, time.Now())
		x.handleHeartbeat(links[0], payload)
		if _, reply := x.handleProbe(links[0], payload); len(reply) > len(payload) {
			t.Errorf("%d bytes for %d", len(reply), len(payload))
		}
	})
}

// A host that large packets do not reach is logged once. The host is not logged if no network sends such packets, as
// after a restart.
func TestLowPathMTUIsLoggedOnce(t *testing.T) {
	for mtu, want := range map[int]int{1450: 1, 1379: 1, 1378: 0} {
		log, hook := logtest.NewNullLogger()
		synctest.Test(t, func(t *testing.T) {
			x, links := newMonitorWithPeer(t, time.Now())
			delete(x.hosts, tunnelKey{"b", record.EncryptWireGuard})
			x.c.Network = fakeNetwork{sent: func(size int) {
				if size <= 1428 {
					x.handleProbe(links[0], probe(typeProbeReply, "b", size))
				}
			}}
			n := testNetwork(42)
			n.MTU = mtu
			x.c.Networks = func() map[uint32]record.Network { return map[uint32]record.Network{42: n} }
			x.c.Log = log
			for range 60 {
				x.measurePaths(t.Context(), eth0)
				time.Sleep(x.c.Interval)
			}
		})
		logged := 0
		for _, e := range hook.AllEntries() {
			if strings.HasPrefix(e.Message, "host b: packets of more than 1428 bytes do not arrive there") {
				logged++
			}
		}
		if logged != want {
			t.Errorf("a network with MTU %d: told %d times, want %d", mtu, logged, want)
		}
	}
}

// A day on a path that loses packets, mostly large ones, lowers no MTU. A lower path MTU is still detected on a lossy
// path. If only the smallest probes arrive, the result is inconclusive.
func TestPacketLossDoesNotLowerPathMTU(t *testing.T) {
	for _, c := range []struct {
		carries      int
		small, large float64 // share of packets lost in each direction
		want         int
	}{{1500, 0.3, 0.3, 1500}, {1500, 0.05, 0.4, 1500}, {1400, 0.1, 0.2, 1400}, {500, 0, 0, 1500}} {
		synctest.Test(t, func(t *testing.T) {
			x, links := newMonitorWithPeer(t, time.Now())
			delete(x.hosts, tunnelKey{"b", record.EncryptWireGuard})
			r := rand.New(rand.NewPCG(1, 2))
			x.c.Network = fakeNetwork{sent: func(size int) {
				loss := c.small
				if size > minPathMTU {
					loss = c.large
				}
				if size <= c.carries && r.Float64() >= loss && r.Float64() >= c.small {
					x.handleProbe(links[0], probe(typeProbeReply, "b", size))
				}
			}}
			n, least := testNetwork(42), 1500
			for range 24 * 360 {
				x.measurePaths(t.Context(), eth0)
				least = min(least, x.Limit(n, eth0, time.Now()).PathMTU)
				time.Sleep(x.c.Interval)
			}
			if least != c.want {
				t.Errorf("%+v: networks follow %d", c, least)
			}
		})
	}
}
