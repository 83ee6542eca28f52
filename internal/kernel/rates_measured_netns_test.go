package kernel

import (
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/tiertest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// stream is traffic that one container sends to another as fast as it can.
type stream struct {
	from, to int    // the numbers of the sending and the receiving container, starting at 1
	network  string // the network for package net: tcp4, tcp6, udp4 or udp6
	bits     uint64 // the rate limit that applies, in bits per second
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
		return n + 20 + 12 // add the TCP header and its timestamp option
	}
	return n + 8
}

// run starts the stream. It runs until the test ends.
func (s stream) run(tb testing.TB, all []*netnstest.NS) {
	tb.Helper()
	to := net.JoinHostPort(fmt.Sprintf("10.7.0.%d", s.to), "0")
	if strings.HasSuffix(s.network, "6") {
		to = net.JoinHostPort(fmt.Sprintf("fd07::%d", s.to), "0")
	}
	var in, out net.Conn
	var err error
	if strings.HasPrefix(s.network, "udp") {
		var p net.PacketConn
		all[s.to-1].Do(func() { p, err = new(net.ListenConfig).ListenPacket(tb.Context(), s.network, to) })
		if err == nil {
			in, to = p.(*net.UDPConn), p.LocalAddr().String()
			all[s.from-1].Do(func() { out, err = new(net.Dialer).DialContext(tb.Context(), s.network, to) })
		}
	} else {
		var l net.Listener
		all[s.to-1].Do(func() { l, err = new(net.ListenConfig).Listen(tb.Context(), s.network, to) })
		if err == nil {
			all[s.from-1].Do(func() { out, err = new(net.Dialer).DialContext(tb.Context(), s.network, l.Addr().String()) })
		}
		if err == nil {
			in, err = l.Accept()
			_ = l.Close()
		}
	}
	if err != nil {
		tb.Fatalf("%s: %v", s, err)
	}
	tb.Cleanup(func() { _, _ = in.Close(), out.Close() })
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
func (s stream) arrived(tb testing.TB, ns *netnstest.NS) (n uint64) {
	tb.Helper()
	ns.Do(func() {
		l, err := netlink.LinkByName("eth0")
		if err != nil {
			tb.Fatal(err)
		}
		x, h := l.Attrs().Statistics, s.headers()
		n = x.RxBytes
		data := x.RxBytes - x.RxPackets*h
		if x.RxBytes > x.RxPackets*1514 {
			n = data + data/(1514-h)*h
		}
	})
	return n
}

// wantBucket checks the token bucket that the kernel has for a Shaper, in the calling thread's namespace.
func wantBucket(t *testing.T, s datapath.Shaper) {
	t.Helper()
	name := s.Link
	if s.From {
		name = s.Queue()
	}
	link, err := netlink.LinkByName(name)
	if err != nil {
		t.Fatal(err)
	}
	qdiscs, err := netlink.QdiscList(link)
	if err != nil {
		t.Fatal(err)
	}
	for _, q := range qdiscs {
		if tbf, ok := q.(*netlink.Tbf); ok {
			// TCP does not reach the rate with a queue of less than 50 ms, or of less than 32 frames.
			queue := max(s.Rate/20, 32*1514)
			if tbf.Rate != s.Rate || tbf.Buffer != datapath.BucketTicks(s.Rate, s.Burst) || uint64(tbf.Limit) < queue {
				t.Errorf("%s has %+v for %+v", name, *tbf, s)
			}
			return
		}
	}
	t.Errorf("%s has no token bucket: %v", name, qdiscs)
}

// measure runs all streams at once, until each has delivered what its limit allows in half a second. None may ever be
// ahead of its limit. A busy machine may leave them far behind it: wantBucket shows that the limit is not too low, and
// BenchmarkRates how close a stream comes.
func measure(t *testing.T, all []*netnstest.NS, list ...stream) {
	t.Helper()
	begin := time.Now()
	first := make([]uint64, len(list))
	for i, s := range list {
		first[i] = s.arrived(t, all[s.to-1])
	}
	for _, s := range list {
		s.run(t, all)
	}
	waittest.For(t, "all streams deliver", func() (behind error) {
		for i, s := range list {
			got := float64(s.arrived(t, all[s.to-1]) - first[i])
			took := time.Since(begin)
			rate := float64(s.bits / 8)
			extra := 2 * max(rate/100, 15000) // allow for the first burst, and as much again for other containers' broadcasts
			if got > 1.05*rate*took.Seconds()+extra {
				t.Fatalf("%s: %.0f bytes in %s", s, got, took)
			}
			if got < rate/2+extra {
				behind = fmt.Errorf("%s: only %.0f bytes", s, got)
			}
		}
		return behind
	})
}

// Each container receives and sends at its own rate, whatever the others do.
func TestRateLimitsApplyPerContainer(t *testing.T) {
	k, host := newKernel(t)
	s := bridgeWithContainers(8)
	var list []stream
	for i, bits := range tiertest.Size(t, []uint64{1e6, 10e6, 100e6, 500e6}, []uint64{1e6, 10e6, 100e6}) {
		n := i + 1
		link := fmt.Sprintf("wfv%d", n)
		s.Shapers = append(s.Shapers, shaperOf(link, false, bits), shaperOf(link, true, bits))
		s.Markers = append(s.Markers, datapath.Marker{Link: link, Shaped: true})
		there, back := "tcp4", "tcp6"
		if n == 2 {
			there, back = "udp4", "udp6"
		}
		list = append(list, stream{n, n + 4, there, bits}, stream{n + 4, n, back, bits})
	}
	ensure(t, k, s)
	for _, x := range s.Shapers {
		wantBucket(t, x)
	}
	measure(t, start(t, host, s), list...)
	wantState(t, k, s)
}

// Rate limits apply between hosts too, although frames between hosts bypass the bridge.
func TestRateLimitsApplyOnOverlayFastPath(t *testing.T) {
	a, b := tunnelled(t, false, 1500)
	a.state.Shapers = []datapath.Shaper{shaperOf("wfv0", false, 50e6), shaperOf("wfv0", true, 100e6)}
	a.state.Markers = []datapath.Marker{{Link: "wfv0", Shaped: true}}
	a.host.Do(func() { ensure(t, a.k, a.state) })
	for _, x := range a.state.Shapers {
		wantBucket(t, x)
	}
	a.ping(t, "fd07::2")
	b.ping(t, "fd07::1")
	measure(t, []*netnstest.NS{a.container, b.container}, stream{1, 2, "tcp4", 100e6}, stream{2, 1, "tcp6", 50e6})
	a.wantState(t)
}

// The test measures one stream at a time: at 1 Gbit/s, and in make nightly at other rates too.
func TestSingleStreamStaysWithinRateLimit(t *testing.T) {
	list := []uint64{1e9}
	if os.Getenv("WEFT_NIGHTLY") == "1" {
		list = append(list, 1e6, 10e6, 100e6, 5e9)
	}
	for _, bits := range list {
		for _, network := range []string{"tcp4", "udp4"} {
			if network == "udp4" && bits > 100e6 {
				continue // a busy host cannot send UDP at this rate
			}
			for _, from := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s/%d/%t", network, bits/1e6, from), func(t *testing.T) {
					shaper, all := limitedPair(t, from, bits)
					wantBucket(t, shaper)
					measure(t, all, stream{1, 2, network, bits})
				})
			}
		}
	}
}

// limitedPair returns two containers with a limit on the way from the first to the second: on what the first sends, if
// from is true, otherwise on what the second receives.
func limitedPair(tb testing.TB, from bool, bits uint64) (datapath.Shaper, []*netnstest.NS) {
	tb.Helper()
	k, host := newKernel(tb)
	s := bridgeWithContainers(2)
	link := "wfv2"
	if from {
		link = "wfv1"
		s.Markers = []datapath.Marker{{Link: link, Shaped: true}}
	}
	s.Shapers = []datapath.Shaper{shaperOf(link, from, bits)}
	ensure(tb, k, s)
	return s.Shapers[0], start(tb, host, s)
}

// BenchmarkRates measures which share of its limit a TCP stream reaches.
func BenchmarkRates(b *testing.B) {
	for _, bits := range []uint64{1e6, 10e6, 100e6, 1e9} {
		for _, from := range []bool{false, true} {
			b.Run(fmt.Sprintf("%d/%t", bits/1e6, from), func(b *testing.B) {
				_, all := limitedPair(b, from, bits)
				s := stream{1, 2, "tcp4", bits}
				s.run(b, all)
				time.Sleep(200 * time.Millisecond) // let the first burst pass
				before := s.arrived(b, all[1])
				for b.Loop() {
					time.Sleep(500 * time.Millisecond) // the stream runs in the background meanwhile
				}
				got := float64(s.arrived(b, all[1])-before) * 8 / b.Elapsed().Seconds()
				b.ReportMetric(got/float64(bits), "rate/limit")
				const minShare = 0.9
				if got < minShare*float64(bits) {
					b.Errorf("the stream reaches %.2f of its limit, want at least %.2f", got/float64(bits), minShare)
				}
			})
		}
	}
}
