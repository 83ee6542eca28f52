package overlay

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
)

// TestLargest: the search finds the path MTU with few probes.
func TestLargest(t *testing.T) {
	for _, c := range []struct{ want, carries, guess, questions int }{
		{1500, 1500, 0, 1}, {1500, 9000, 1428, 1}, {1500, 1428, 0, 11}, {1500, 1428, 1428, 3}, {1500, 1400, 1428, 12},
		{9000, 1500, 0, 14}, {1280, 1279, 0, 11}, {576, 576, 0, 0},
	} {
		asked := 0
		got := largest(c.want, c.guess, func(size int) (bool, bool) {
			asked++
			return size <= c.carries, true
		})
		if want := max(minPathMTU, min(c.want, c.carries)); got != want || asked > c.questions {
			t.Errorf("%+v: found %d with %d questions", c, got, asked)
		}
	}
	if got := largest(1500, 0, func(size int) (bool, bool) { return false, size == 1500 }); got != 0 {
		t.Errorf("a host that no longer answers has %d", got)
	}
}

// pathsOf returns tunnels of host a to b, with a plain network 42 and an encrypted one 43, and their links.
func pathsOf(t *testing.T, now time.Time) (*tunnels, []string) {
	t.Helper()
	nets := map[uint32]record.Network{}
	for _, vni := range []uint32{42, 43} {
		n := blue(vni)
		n.VNI, n.Port, n.Underlay, n.ID = vni, 4793, vtep(0), strings.Repeat(string('a'+rune(vni-42)), 64)
		if vni == 43 {
			n.Options.Encrypted, n.Port = record.EncryptWireGuard, datapath.EncryptedPort
		}
		nets[vni] = n
	}
	x := newTunnels("a", 10*time.Second)
	links := x.update([]cluster.Peer{{ID: "b", Name: "b", VTEP: vtep(1), Networks: []uint32{42, 43}, Cipher: &datapath.CipherState{}}}, nets, now)
	if len(links) != 2 {
		t.Fatalf("links %v", links)
	}
	for _, h := range x.hosts {
		h.answered = now
	}
	return x, links
}

func mtu1500(record.Encryption) int { return 1500 }

// TestPathLimit: networks adopt a path MTU once it has been stable for a minute. Networks with another kind of
// encryption do not.
func TestPathLimit(t *testing.T) {
	now, u := time.Now(), datapath.Underlay{Addr: vtep(0), Link: "tinc0", MTU: 1500}
	x, _ := pathsOf(t, now)
	plain := blue(42)
	plain.VNI = 42
	sealed := plain
	sealed.Options.Encrypted = record.EncryptWireGuard
	due := x.due(mtu1500, now)
	w := tunnelKey{id: "b"}
	if len(due) != 2 {
		t.Fatalf("due %+v", due)
	}
	limits := func(when string, after time.Duration, want int, what string) {
		t.Helper()
		if l := x.limit(plain, u, now.Add(after)); l.most != want || l.what != what {
			t.Errorf("%s: limit %+v, want %d by %s", when, l, want, what)
		}
	}
	for n, want := range []string{"0 false", "1428 true", "1428 false"} {
		carries, news := x.measured(w, due[w], 1428, now.Add(time.Duration(n-1)*10*time.Second))
		if got := fmt.Sprint(carries, news); got != want {
			t.Errorf("measurement %d: %s, want %s", n, got, want)
		}
	}
	limits("at first", fitTime-1, 1450, "tinc0")
	limits("after a minute", fitTime, 1378, "the path to host b")
	if l := x.limit(sealed, u, now.Add(fitTime)); l.most != 1350 {
		t.Errorf("the encrypted network has %+v", l)
	}
	other := plain
	other.VNI = 44
	if l := x.limit(other, u, now.Add(fitTime)); l.most != 1450 {
		t.Errorf("a network that the other host has not has %+v", l)
	}
	if carries, _ := x.measured(w, due[w], 0, now.Add(fitTime)); carries != 1428 {
		t.Errorf("the host does not answer: the kernel is told %d", carries)
	}
	limits("the host does not answer", 2*fitTime, 1378, "the path to host b")
	if got := x.of("b").MTU; got != 1428 {
		t.Errorf("the status says %d", got)
	}
	x.measured(w, due[w], 1500, now.Add(fitTime))
	limits("the path is better", 2*fitTime, 1450, "tinc0")
	if got := x.of("b").MTU; got != 0 {
		t.Errorf("the status says %d", got)
	}
}

// TestMTUOfPath: networks get the path MTU, new ones at once. A network with mtu= keeps its MTU, and the status reports
// that.
func TestMTUOfPath(t *testing.T) {
	b, now := newBench(t), time.Now()
	b.c.tunnels, _ = pathsOf(t, now)
	for _, vni := range []uint32{42, 43} {
		n := blue(vni)
		if vni == 43 {
			n.Options.MTU = 1440
		}
		if err := b.c.Admit(t.Context(), &n); err != nil {
			t.Fatal(err)
		}
		b.c.Publish(n, nil)
	}
	b.c.tunnels.hosts[tunnelKey{id: "b"}].path.vnis = []uint32{42, 43}
	w := tunnelKey{id: "b"}
	for range 2 {
		b.c.tunnels.measured(w, b.c.tunnels.due(mtu1500, now)[w], 1428, now.Add(-fitTime))
	}
	for _, at := range []time.Duration{0, fitTime} {
		b.c.fitUnderlay(t.Context(), b, b.under, now.Add(at))
	}
	if !slices.Equal(b.shrunk, []string{"42 1378"}) || !b.logged("the MTU is now 1378, and was 1450: the path to host b carries 1428") {
		t.Errorf("lowered %q", b.shrunk)
	}
	list := b.c.Status().Troubles
	if len(list) != 1 || list[0].Reason != "mtu 1440 does not fit into the underlay any more: the path to host b carries 1428 and the tunnel adds 50, at most 1378" {
		t.Errorf("troubles %+v", list)
	}
	n := blue(44)
	if err := b.c.Admit(t.Context(), &n); err != nil || n.MTU != 1378 {
		t.Errorf("a new network has MTU %d, %v", n.MTU, err)
	}
	b.others = []cluster.Advertisement{other("10.44.0.0/16")}
	if b.c.transport = b; b.c.Admit(t.Context(), &n) != nil || n.MTU != 1450 {
		t.Errorf("one that another host has with 1450 has MTU %d", n.MTU)
	}
}

// TestPathDoubts: a path MTU that was measured once, not confirmed for a minute, or measured on another interface
// lowers no network's MTU, because lowering is permanent.
func TestPathDoubts(t *testing.T) {
	type result struct{ after, want, size int } // seconds, bytes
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
		x, _ := pathsOf(t, now)
		for _, r := range c.results {
			w := tunnelKey{id: "b"}
			p := x.hosts[w].path
			p.want = r.want
			x.measured(w, p, r.size, now.Add(time.Duration(r.after)*time.Second))
		}
		n := blue(42)
		n.VNI = 42
		if l := x.limit(n, datapath.Underlay{Addr: vtep(0), Link: "eth0", MTU: 1500}, now.Add(time.Hour)); l.carries != c.size {
			t.Errorf("%s: networks follow %d, want %d", name, l.carries, c.size)
		}
	}
}

// TestPathDue: paths are measured soon after a change, then less and less often, but before the kernel's cached MTU
// expires.
func TestPathDue(t *testing.T) {
	begin := time.Now()
	x, _ := pathsOf(t, begin)
	w := tunnelKey{id: "b"}
	var at []time.Duration
	for after := time.Duration(0); after < time.Hour; after += time.Second {
		if p, ok := x.due(mtu1500, begin.Add(after))[w]; ok {
			x.measured(w, p, 1428, begin.Add(after))
			at = append(at, after)
		}
	}
	if at[1] > 10*time.Second || at[3] > fitTime+10*time.Second || len(at) > 20 {
		t.Errorf("measured at %v", at)
	}
	for i := range at[1:] {
		if at[i+1]-at[i] > 9*time.Minute { // the kernel caches it for 10 minutes
			t.Errorf("measured at %v", at)
		}
	}
	if _, ok := x.due(func(record.Encryption) int { return 1400 }, begin.Add(at[len(at)-1]))[w]; !ok {
		t.Error("not measured after another MTU of the interface")
	}
}

// TestProbesOfOthers: a host answers only probes of known hosts, only to their own address, and at a limited rate. It
// ignores everything else.
func TestProbesOfOthers(t *testing.T) {
	now := time.Now()
	x, links := pathsOf(t, now)
	for n := range maxAnswers + 10 {
		to, answer := x.handleProbe(links[0], probe(probeVersion, "b", 1400))
		if (answer != nil) != (n < maxAnswers) {
			t.Fatalf("the answer to probe %d: %x", n, answer)
		}
		if answer != nil && (to.To != vtep(1) || len(answer) > 20) {
			t.Fatalf("%d bytes to %s", len(answer), to.To)
		}
	}
	for _, said := range [][]byte{probe(probeVersion, "stranger", 1400), probe(probeVersion, "", 0), probe(4, "b", 1400), {probeVersion}, {probeVersion, 255, 'b'}, nil} {
		if _, answer := x.handleProbe(links[1], said); answer != nil {
			t.Errorf("answered %x", said)
		}
	}
	for range 3 * maxAnswers { // nobody reads the replies, and nothing blocks
		x.handleProbe(links[0], probe(answerVersion, "b", 1400))
	}
	// An earlier release takes neither the probe nor the reply for a heartbeat.
	for _, version := range []byte{probeVersion, answerVersion} {
		x.handleHeartbeat(links[0], probe(version, "b", 1400))
	}
	if got := x.of("b").Received; got != 0 {
		t.Errorf("%d heartbeats", got)
	}
}

// FuzzHearProbe: no message causes a failure.
func FuzzHearProbe(f *testing.F) {
	f.Add(probe(probeVersion, "b", 1400))
	f.Add(probe(answerVersion, "b", 0))
	f.Add(probe(probeVersion, strings.Repeat("b", 255), 1400))
	f.Fuzz(func(t *testing.T, said []byte) {
		x, links := pathsOf(t, time.Now())
		x.handleHeartbeat(links[0], said)
		if _, answer := x.handleProbe(links[0], said); len(answer) > len(said) {
			t.Errorf("%d bytes for %d", len(answer), len(said))
		}
	})
}

// TestPathTold: a host that large packets do not reach is logged once. It is not logged if no network sends such
// packets, as after a restart.
func TestPathTold(t *testing.T) {
	for mtu, want := range map[int]int{1450: 1, 1379: 1, 1378: 0} {
		b := newBench(t)
		synctest.Test(t, func(t *testing.T) {
			var links []string
			b.c.tunnels, links = pathsOf(t, time.Now())
			delete(b.c.tunnels.hosts, tunnelKey{"b", record.EncryptWireGuard})
			b.c.c.Network = lossy{b, func(size int) {
				if size <= 1428 {
					b.c.tunnels.handleProbe(links[0], probe(answerVersion, "b", size))
				}
			}}
			n := blue(42)
			n.VNI, n.MTU = 42, mtu
			b.c.Publish(n, nil)
			for range 60 {
				b.c.measurePaths(t.Context(), b.under)
				time.Sleep(b.c.tunnels.every)
			}
		})
		told := 0
		for _, e := range b.log.AllEntries() {
			if strings.HasPrefix(e.Message, "host b: packets of more than 1428 bytes do not arrive there") {
				told++
			}
		}
		if told != want {
			t.Errorf("a network with MTU %d: told %d times, want %d", mtu, told, want)
		}
	}
}

// TestLossyPath: a day on a path that loses packets, mostly large ones, lowers no MTU. A path with a lower MTU does,
// even if it is lossy too. If only the smallest probes arrive, the result is inconclusive.
func TestLossyPath(t *testing.T) {
	for _, c := range []struct {
		carries      int
		small, large float64 // share of packets lost in each direction
		want         int
	}{{1500, 0.3, 0.3, 1500}, {1500, 0.05, 0.4, 1500}, {1400, 0.1, 0.2, 1400}, {500, 0, 0, 1500}} {
		b := newBench(t)
		synctest.Test(t, func(t *testing.T) {
			var links []string
			b.c.tunnels, links = pathsOf(t, time.Now())
			delete(b.c.tunnels.hosts, tunnelKey{"b", record.EncryptWireGuard})
			r := rand.New(rand.NewPCG(1, 2))
			b.c.c.Network = lossy{b, func(size int) {
				loss := c.small
				if size > minPathMTU {
					loss = c.large
				}
				if size <= c.carries && r.Float64() >= loss && r.Float64() >= c.small {
					b.c.tunnels.handleProbe(links[0], probe(answerVersion, "b", size))
				}
			}}
			n, least := blue(42), 1500
			n.VNI = 42
			for range 24 * 360 {
				b.c.measurePaths(t.Context(), b.under)
				least = min(least, b.c.tunnels.limit(n, b.under, time.Now()).carries)
				time.Sleep(b.c.tunnels.every)
			}
			if least != c.want {
				t.Errorf("%+v: networks follow %d", c, least)
			}
		})
	}
}

type lossy struct {
	*bench
	sent func(size int)
}

func (l lossy) SendUnfragmented(_ datapath.TunnelPath, size int, _ []byte) error {
	l.sent(size)
	return nil
}
