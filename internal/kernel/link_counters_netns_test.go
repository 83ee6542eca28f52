package kernel

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"testing"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/netnstest"
)

// TestTraffic compares the counters with those that iproute2 shows.
func TestTraffic(t *testing.T) {
	k, host := newKernel(t)
	container := netnstest.New(t)
	ensure(t, k, datapath.State{
		Bridges: []datapath.Bridge{{Name: "wfb1", Addrs: []netip.Prefix{prefix("10.9.0.1/24")}}},
		Veths:   []datapath.Veth{{Name: "wfe1", Peer: "wfp1", Master: "wfb1"}},
	})
	container.Take("wfp1", "eth0", prefix("10.9.0.2/24"))
	container.Exec("busybox", "ping", "-c", "1", "-s", "1000", "-W", "5", "10.9.0.1")
	got := map[string]datapath.Traffic{}
	if err := k.Traffic(func(link string, t datapath.Traffic) { got[link] = t }); err != nil {
		t.Fatal(err)
	}
	type count struct{ Bytes, Packets, Dropped uint64 }
	var want []struct {
		Ifname  string
		Stats64 struct{ Rx, Tx count }
	}
	if err := json.Unmarshal([]byte(host.Exec("ip", "-j", "-s", "link", "show")), &want); err != nil {
		t.Fatal(err)
	}
	if len(want) != len(got) {
		t.Errorf("%d links, ip shows %d", len(got), len(want))
	}
	for _, l := range want {
		for n, m := range map[datapath.Count]count{got[l.Ifname].In: l.Stats64.Rx, got[l.Ifname].Out: l.Stats64.Tx} {
			// Neighbor discovery may have added packets since.
			if n.Bytes > m.Bytes || n.Packets > m.Packets || m.Packets > n.Packets+10 || n.Drops > m.Dropped {
				t.Errorf("%s: %+v, ip shows %+v", l.Ifname, got[l.Ifname], l.Stats64)
			}
			if l.Ifname != "lo" && (n.Bytes < 1000 || n.Packets == 0) {
				t.Errorf("%s: %+v after a ping of 1000 bytes", l.Ifname, got[l.Ifname])
			}
		}
	}
}

// TestParseTraffic: a line may have no space before its first number.
func TestParseTraffic(t *testing.T) {
	link, got, err := parseTraffic([]byte("  eth0:1 2 3 4 5 6 7 8 18446744073709551615 10 11 12 13 14 15 16"))
	want := datapath.Traffic{In: datapath.Count{Bytes: 1, Packets: 2, Drops: 4}, Out: datapath.Count{Bytes: 1<<64 - 1, Packets: 10, Drops: 12}}
	if link != "eth0" || got != want || err != nil {
		t.Errorf("%s %+v %v, want %+v", link, got, err, want)
	}
	for _, line := range []string{"", "eth0", "eth0: 1 2 3", "eth0: 1 2 x 4 5 6 7 8 9 10 11 12"} {
		if _, _, err := parseTraffic([]byte(line)); err == nil {
			t.Errorf("%q is accepted", line)
		}
	}
}

// BenchmarkTraffic reads the counters of 1,000 endpoints.
func BenchmarkTraffic(b *testing.B) {
	k, _ := newKernel(b)
	s := datapath.State{Bridges: []datapath.Bridge{{Name: "wfb1"}}}
	for i := range 1000 {
		s.Veths = append(s.Veths, datapath.Veth{Name: fmt.Sprint("wfe", i), Peer: fmt.Sprint("wfp", i), Master: "wfb1"})
	}
	ensure(b, k, s)
	b.ReportAllocs()
	for b.Loop() {
		if err := k.Traffic(func(string, datapath.Traffic) {}); err != nil {
			b.Fatal(err)
		}
	}
}
