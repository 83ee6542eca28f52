package kernel

import (
	"fmt"
	"io"
	"math"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/netnstest"
)

// stream is traffic that one container sends to another as fast as it can.
type stream struct {
	from, to int    // container numbers, starting at 1
	network  string // tcp4, tcp6, udp4 or udp6
	bits     uint64 // the limit that applies, per second
}

func (s stream) String() string {
	return fmt.Sprintf("%s from %d to %d at %d Mbit/s", s.network, s.from, s.to, s.bits/1e6)
}

// headers returns how many bytes of a full frame are not data.
func (s stream) headers() uint64 {
	n := uint64(14 + 20)
	if strings.HasSuffix(s.network, "6") {
		n += 20
	}
	if strings.HasPrefix(s.network, "tcp") {
		return n + 20 + 12 // with timestamps
	}
	return n + 8
}

// run starts the stream. It runs until the test ends.
func (s stream) run(t *testing.T, all []*netnstest.NS) {
	t.Helper()
	to := net.JoinHostPort(fmt.Sprintf("10.7.0.%d", s.to), "0")
	if strings.HasSuffix(s.network, "6") {
		to = net.JoinHostPort(fmt.Sprintf("fd07::%d", s.to), "0")
	}
	var in, out net.Conn
	var err error
	if strings.HasPrefix(s.network, "udp") {
		var p net.PacketConn
		all[s.to-1].Do(func() { p, err = new(net.ListenConfig).ListenPacket(t.Context(), s.network, to) })
		if err == nil {
			in, to = p.(*net.UDPConn), p.LocalAddr().String()
			all[s.from-1].Do(func() { out, err = new(net.Dialer).DialContext(t.Context(), s.network, to) })
		}
	} else {
		var l net.Listener
		all[s.to-1].Do(func() { l, err = new(net.ListenConfig).Listen(t.Context(), s.network, to) })
		if err == nil {
			all[s.from-1].Do(func() { out, err = new(net.Dialer).DialContext(t.Context(), s.network, l.Addr().String()) })
		}
		if err == nil {
			in, err = l.Accept()
		}
	}
	if err != nil {
		t.Fatalf("%s: %v", s, err)
	}
	t.Cleanup(func() { _, _ = in.Close(), out.Close() })
	size := 1514 - s.headers()
	if strings.HasPrefix(s.network, "tcp") {
		size = 1 << 16
	}
	go func() {
		_, _ = io.CopyBuffer(struct{ io.Writer }{io.Discard}, struct{ io.Reader }{in}, make([]byte, size))
	}()
	go func() {
		for b := make([]byte, size); ; {
			if _, err := out.Write(b); err != nil {
				return
			}
		}
	}()
}

// arrived returns how many bytes a container has received, as its limit counts them: the kernel counts the headers only
// once for segments that it has coalesced.
func (s stream) arrived(t *testing.T, ns *netnstest.NS) (n uint64) {
	t.Helper()
	ns.Do(func() {
		l, err := netlink.LinkByName("eth0")
		if err != nil {
			t.Fatal(err)
		}
		x, h := l.Attrs().Statistics, s.headers()
		n = x.RxBytes
		if data := x.RxBytes - x.RxPackets*h; x.RxBytes > x.RxPackets*1514 {
			n = data + data/(1514-h)*h
		}
	})
	return n
}

// measure runs all streams at once, until each has been within 5 % of its limit for half a second. On a busy host,
// senders stall and then send a burst, but no stream may ever exceed its limit on average.
func measure(t *testing.T, all []*netnstest.NS, list ...stream) {
	t.Helper()
	for _, s := range list {
		s.run(t, all)
	}
	time.Sleep(200 * time.Millisecond) // the first burst
	type count struct {
		before time.Time // the test may stall between reading the counter and the clock
		n      uint64
		at     time.Time
	}
	first, last, best := make([]count, len(list)), make([]count, len(list)), make([]float64, len(list))
	now := func(i int) count { return count{time.Now(), list[i].arrived(t, all[list[i].to-1]), time.Now()} }
	for i := range list {
		first[i] = now(i)
		last[i] = first[i]
	}
	good := func(share float64) bool { return math.Abs(share-1) <= 0.05 }
	for open := len(list); open > 0; {
		time.Sleep(500 * time.Millisecond)
		open = 0
		for i, s := range list {
			is := now(i)
			share := func(since count) float64 {
				return float64(is.n-since.n) * 8 / is.at.Sub(since.at).Seconds() / float64(s.bits)
			}
			got := share(last[i])
			t.Logf("%s: %.3f of it", s, got)
			if math.Abs(got-1) < math.Abs(best[i]-1) {
				best[i] = got
			}
			if !good(best[i]) {
				open++
			}
			burst := float64(max(s.bits/8/100, 15000))
			if most := 1.05*float64(s.bits)/8*is.at.Sub(first[i].before).Seconds() + burst; float64(is.n-first[i].n) > most {
				t.Fatalf("%s: %.3f of it on the whole", s, share(first[i]))
			}
			last[i] = is
		}
		if open > 0 && time.Since(first[0].at) > 20*time.Second {
			t.Fatalf("%v: at best %.3f of it", list, best)
		}
	}
}

// TestRates: each container receives and sends at its own rate, whatever the others do.
func TestRates(t *testing.T) {
	k, host := newKernel(t)
	s := rated(8)
	var list []stream
	for i, bits := range []uint64{1e6, 10e6, 100e6, 500e6} {
		n := i + 1
		link := fmt.Sprintf("wfv%d", n)
		s.Shapers = append(s.Shapers, limited(link, false, bits), limited(link, true, bits))
		s.Markers = append(s.Markers, datapath.Marker{Link: link, Shaped: true})
		there, back := "tcp4", "tcp6"
		if n == 2 {
			there, back = "udp4", "udp6"
		}
		list = append(list, stream{n, n + 4, there, bits}, stream{n + 4, n, back, bits})
	}
	ensure(t, k, s)
	measure(t, start(t, host, s), list...)
	same(t, k, s)
}

// TestRatesOverlay: limits apply between hosts too, although those frames bypass the bridge.
func TestRatesOverlay(t *testing.T) {
	a, b := tunnelled(t, false, 1500)
	a.state.Shapers = []datapath.Shaper{limited("wfv0", false, 50e6), limited("wfv0", true, 100e6)}
	a.state.Markers = []datapath.Marker{{Link: "wfv0", Shaped: true}}
	a.host.Do(func() { ensure(t, a.k, a.state) })
	measure(t, []*netnstest.NS{a.container, b.container}, stream{1, 2, "tcp4", 100e6}, stream{2, 1, "tcp6", 50e6})
	a.same(t)
}

// TestRatesEach measures one stream at a time: at 1 Gbit/s, and in make nightly at other rates too.
func TestRatesEach(t *testing.T) {
	list := []uint64{1e9}
	if os.Getenv("WEFT_NIGHTLY") == "1" {
		list = append(list, 1e6, 10e6, 100e6, 5e9)
	}
	for _, bits := range list {
		for _, network := range []string{"tcp4", "udp4"} {
			if network == "udp4" && bits > 100e6 {
				continue // a busy host sends less
			}
			for _, from := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s/%d/%t", network, bits/1e6, from), func(t *testing.T) {
					k, host := newKernel(t)
					s := rated(2)
					link, markers := "wfv2", []datapath.Marker(nil)
					if from {
						link, markers = "wfv1", []datapath.Marker{{Link: "wfv1", Shaped: true}}
					}
					s.Shapers, s.Markers = []datapath.Shaper{limited(link, from, bits)}, markers
					ensure(t, k, s)
					measure(t, start(t, host, s), stream{1, 2, network, bits})
				})
			}
		}
	}
}
