package lan

import (
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// scanRig is a host with a Scanner whose scans never expire, and a device on its LAN.
type scanRig struct {
	t       *testing.T
	scanner Scanner
	link    Link
	device  *netnstest.NS
	prefix  string
}

// eachFamily runs a test with IPv4 and with IPv6. The host has the address 1, and the device 2.
func eachFamily(t *testing.T, test func(*scanRig)) {
	t.Helper()
	for name, prefix := range map[string]string{"IPv4": "10.9.0.", "IPv6": "fd09::"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			host := netnstest.Enter(t)
			r := &scanRig{t: t, device: netnstest.New(t), prefix: prefix}
			r.scanner.lifetime = time.Hour
			t.Cleanup(r.scanner.Close)
			host.Exec("ip", "link", "add", "lan0", "type", "veth", "peer", "name", "lan1")
			host.Exec("ip", "link", "set", "lan0", "up")
			r.device.Take("lan1", "eth0", netip.PrefixFrom(r.addr("2"), 24))
			r.link = Link{Index: r.index("lan0"), Source: r.addr("1")}
			waittest.Until(t, "the device replies", func() bool {
				_, taken, _ := Probe(t.Context(), r.link.Index, r.addr("2"), ProbeInterval)
				return taken
			})
			test(r)
		})
	}
}

func (r *scanRig) addr(last string) netip.Addr { return netip.MustParseAddr(r.prefix + last) }

func (r *scanRig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

func (r *scanRig) index(name string) int {
	link, err := net.InterfaceByName(name)
	r.must(err)
	return link.Index
}

func (r *scanRig) probe(last string, next ...netip.Addr) datapath.ProbeResult {
	result, err := r.scanner.Probe(r.t.Context(), r.link, r.addr(last), ProbeInterval, func(bool) []netip.Addr { return next })
	r.must(err)
	return result
}

// scan scans the addresses 2 and 11, and waits for the result.
func (r *scanRig) scan() *scan {
	r.wantFullProbe(r.probe("10", r.addr("2"), r.addr("11")))
	s, _ := r.scanner.scanOf(r.t.Context(), r.link, r.addr("11"))
	waittest.Until(r.t, "the scan has its result", func() bool {
		due, free := s.unclaimed(r.addr("11"))
		_, silent := s.unclaimed(r.addr("2"))
		return free && !silent && time.Now().After(due)
	})
	return s
}

func (r *scanRig) wantFullProbe(got datapath.ProbeResult) {
	r.t.Helper()
	if got != (datapath.ProbeResult{}) {
		r.t.Errorf("%+v, want a free address after a full probe", got)
	}
}

// rival returns a prober of the device.
func (r *scanRig) rival(last string) (q *prober) {
	var err error
	r.device.Do(func() { q, err = newProber(r.index("eth0"), r.addr(last)) })
	r.must(err)
	r.t.Cleanup(q.close)
	return q
}

func TestScanShortensProbeAndClaimsNothing(t *testing.T) {
	eachFamily(t, func(r *scanRig) {
		rival := r.rival("11")
		r.scan()
		r.must(rival.file.SetReadDeadline(time.Now().Add(ProbeInterval)))
		if _, err := rival.listen(); err == nil {
			r.t.Error("another prober takes the scan for a conflict")
		}
		if got := r.probe("11"); got.Taken || got.Age == 0 {
			r.t.Errorf("%+v, want a free address after a short probe", got)
		}
		r.must(rival.file.SetReadDeadline(time.Now().Add(waittest.Timeout)))
		for range probeTimes {
			_, err := rival.listen()
			r.must(err)
		}
	})
}

func TestShortProbeFindsDeviceThatCameAfterScan(t *testing.T) {
	eachFamily(t, func(r *scanRig) {
		r.scanner.confirmWait = waittest.Timeout
		s := r.scan()
		rival := r.rival("11")
		go func() {
			if _, err := rival.listen(); err == nil {
				_ = rival.send()
			}
		}()
		if _, ok := s.unclaimed(r.addr("11")); !ok || !r.probe("11").Taken {
			r.t.Error("the short probe has not found the device")
		}
	})
}

func TestScanStopsCounting(t *testing.T) {
	// flood sends probes from the device until the address 11 no longer counts as unclaimed.
	flood := func(r *scanRig, s *scan, last string, frames int) {
		rival := r.rival(last)
		for range frames {
			r.must(rival.send())
		}
		waittest.Until(r.t, "the result is void", func() bool {
			_, ok := s.unclaimed(r.addr("11"))
			return !ok
		})
	}
	for name, event := range map[string]func(*scanRig, *scan){
		"probe of another host": func(r *scanRig, s *scan) { flood(r, s, "11", 1) },
		"overflow":              func(r *scanRig, s *scan) { flood(r, s, "99", maxDrained) },
		"carrier change":        func(r *scanRig, _ *scan) { r.link.CarrierChanges += 2 },
		"no host address":       func(r *scanRig, _ *scan) { r.link.Source = netip.Addr{} },
		"expiry": func(r *scanRig, s *scan) {
			r.t.Cleanup(s.cancel)
			s.started = s.started.Add(-time.Hour)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			eachFamily(t, func(r *scanRig) {
				event(r, r.scan())
				r.wantFullProbe(r.probe("11"))
			})
		})
	}
}

func TestScanLimitsItsAddresses(t *testing.T) {
	var list []netip.Addr
	for a := netip.MustParseAddr("10.9.0.1"); len(list) < 2*maxScanned; a = a.Next() {
		list = append(list, a)
	}
	s := &scan{targets: map[netip.Addr]*target{}}
	got := []int{len(s.add(list)), len(s.add(list)), len(s.add(list))}
	if want := []int{256, 256, 0}; !slices.Equal(got, want) {
		t.Errorf("batches of %v addresses, want %v", got, want)
	}
}

func TestScanSendsAsManyRequestsAsProbe(t *testing.T) {
	eachFamily(t, func(r *scanRig) {
		s := r.scan()
		s.mu.Lock()
		defer s.mu.Unlock()
		if sent := s.targets[r.addr("11")].sent; sent != probeTimes {
			r.t.Errorf("unclaimed after %d requests, want %d", sent, probeTimes)
		}
	})
}
