package kernel

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/testutil/tiertest"
)

// track adds n flows to the conntrack table. Their original packets go from the address client to the address to, and
// their replies come from the address from.
func track(tb testing.TB, p datapath.Proto, client, to, from netip.AddrPort, n int) {
	tb.Helper()
	family := netlink.InetFamily(unix.AF_INET)
	if to.Addr().Is6() {
		family = unix.AF_INET6
	}
	h, err := netlink.NewHandle(unix.NETLINK_NETFILTER)
	if err != nil {
		tb.Fatal(err)
	}
	defer h.Close()
	for i := range n {
		c := netip.AddrPortFrom(client.Addr(), client.Port()+uint16(i%50000))
		if i >= 50000 {
			a := client.Addr().As4()
			a[2] += byte(i / 50000)
			c = netip.AddrPortFrom(netip.AddrFrom4(a), c.Port())
		}
		err := h.ConntrackCreate(netlink.ConntrackTable, family, &netlink.ConntrackFlow{
			FamilyType: uint8(family), TimeOut: 600,
			Forward: tuple(p, c, to), Reverse: tuple(p, from, c), ProtoInfo: nil,
		})
		if err != nil {
			tb.Fatal(err)
		}
	}
}

func tuple(p datapath.Proto, src, dst netip.AddrPort) netlink.IPTuple {
	return netlink.IPTuple{
		Protocol: uint8(p), SrcIP: net.IP(src.Addr().AsSlice()), SrcPort: src.Port(), DstIP: net.IP(dst.Addr().AsSlice()), DstPort: dst.Port(),
	}
}

// tracked returns the destinations of the remaining flows.
func tracked(tb testing.TB) []string {
	tb.Helper()
	var out []string
	for _, family := range []netlink.InetFamily{unix.AF_INET, unix.AF_INET6} {
		list, err := netlink.ConntrackTableList(netlink.ConntrackTable, family)
		if err != nil {
			tb.Fatal(err)
		}
		for _, f := range list {
			out = append(out, fmt.Sprintf("%s:%d=%s:%d", f.Forward.DstIP, f.Forward.DstPort, f.Reverse.SrcIP, f.Reverse.SrcPort))
		}
	}
	slices.Sort(out)
	return out
}

// One walk of the conntrack table finds the stale flows of many ports, port ranges and both families, and deletes no
// others.
func TestConntrackCleanupCoversPortRanges(t *testing.T) {
	t.Parallel()
	k, host := newKernel(t)
	host.Exec("sh", "-ec", "ip link add lan type veth peer name lan2; ip link set lan2 up; "+
		"ip addr add 192.0.2.1/24 dev lan; ip addr add fd99::1/64 dev lan nodad; ip link set lan up")
	v4, v6 := addrPort("192.0.2.9:5000"), addrPort("[fd99::9]:5000")
	n := netip.MustParseAddr
	is := datapath.State{Elements: []datapath.Element{
		{Set: datapath.SetPublished, Net: prefix("0.0.0.0/0"), Proto: datapath.UDP, Port: 10000, More: 10000, To: n("10.7.0.2")},
		{Set: datapath.SetPublished, Net: prefix("::/0"), Proto: datapath.UDP, Port: 10000, More: 10000, To: n("fd07::2")},
		{Set: datapath.SetPublished, Net: prefix("192.0.2.1/32"), Proto: datapath.UDP, Port: 53, To: n("10.7.0.2"), ToPort: 5353},
	}}
	for _, f := range []struct {
		client   netip.AddrPort
		to, from string
	}{
		{v4, "192.0.2.1:10000", "192.0.2.1:10000"}, {v4, "192.0.2.1:20000", "10.7.0.9:20000"}, {v4, "192.0.2.1:15000", "10.7.0.2:15000"},
		{v4, "192.0.2.1:9999", "10.7.0.9:9999"}, {v4, "192.0.2.1:20001", "10.7.0.9:20001"}, {v4, "198.51.100.1:15000", "198.51.100.1:15000"},
		{v4, "192.0.2.1:53", "10.7.0.9:5353"}, {v4, "192.0.2.1:53", "10.7.0.2:5353"},
		{v6, "[fd99::1]:15000", "[fd07::9]:15000"}, {v6, "[fd99::1]:15001", "[fd07::2]:15001"}, {v6, "[fd99::1]:53", "[fd07::9]:53"},
	} {
		c := netip.AddrPortFrom(f.client.Addr(), f.client.Port()+uint16(len(tracked(t))))
		track(t, datapath.UDP, c, addrPort(f.to), addrPort(f.from), 1)
	}
	ensure(t, k, is)
	k.flows.walks.Wait()
	left := []string{
		"192.0.2.1:15000=10.7.0.2:15000", "192.0.2.1:20001=10.7.0.9:20001", "192.0.2.1:53=10.7.0.2:5353", "192.0.2.1:9999=10.7.0.9:9999",
		"198.51.100.1:15000=198.51.100.1:15000", "fd99::1:15001=fd07::2:15001", "fd99::1:53=fd07::9:53",
	}
	if got := tracked(t); !slices.Equal(got, left) {
		t.Errorf("after publishing there are\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(left, "\n"))
	}
	remove(t, k, is)
	k.flows.walks.Wait()
	left = []string{"192.0.2.1:20001=10.7.0.9:20001", "192.0.2.1:9999=10.7.0.9:9999", "198.51.100.1:15000=198.51.100.1:15000", "fd99::1:53=fd07::9:53"}
	if got := tracked(t); !slices.Equal(got, left) {
		t.Errorf("after withdrawing there are\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(left, "\n"))
	}
}

// Unpublishing a port deletes the flows of every protocol and family from that port to its container, and no others.
func TestUnpublishingDeletesConntrackEntries(t *testing.T) {
	t.Parallel()
	for _, p := range tiertest.Size(t, []datapath.Proto{datapath.TCP, datapath.UDP, datapath.SCTP}, []datapath.Proto{datapath.UDP}) {
		t.Run(p.String(), func(t *testing.T) {
			k, _ := newKernel(t)
			s := datapath.State{Elements: []datapath.Element{
				{Set: datapath.SetPublished, Net: prefix("0.0.0.0/0"), Proto: p, Port: 8080, To: netip.MustParseAddr("10.7.0.2"), ToPort: 80},
				{Set: datapath.SetPublished, Net: prefix("::/0"), Proto: p, Port: 8080, To: netip.MustParseAddr("fd07::2"), ToPort: 80},
			}}
			ensure(t, k, s)
			k.flows.walks.Wait()
			v4, v6 := addrPort("192.0.2.9:5000"), addrPort("[fd99::9]:5000")
			track(t, p, v4, addrPort("192.0.2.1:8081"), addrPort("10.7.0.3:80"), 1)
			track(t, p, v6, addrPort("[fd99::1]:8081"), addrPort("[fd07::3]:80"), 1)
			others := tracked(t)
			track(t, p, v4, addrPort("192.0.2.1:8080"), addrPort("10.7.0.2:80"), 2)
			track(t, p, v6, addrPort("[fd99::1]:8080"), addrPort("[fd07::2]:80"), 2)
			if n := len(tracked(t)); len(others) != 2 || n != 6 {
				t.Fatalf("%d flows are tracked, %d of them of other ports; want 6 and 2", n, len(others))
			}
			remove(t, k, s)
			k.flows.walks.Wait()
			if left := tracked(t); !slices.Equal(left, others) {
				t.Errorf("there are\n%s\nwant\n%s", strings.Join(left, "\n"), strings.Join(others, "\n"))
			}
		})
	}
}

// BenchmarkForgetFlows measures the cost of publishing a UDP port on a host with many tracked
// flows: the time that the caller waits, and the walk that continues after it. Both are compared
// with the library's walk of both families.
func BenchmarkForgetFlows(b *testing.B) {
	for _, n := range []int{0, 1000, 200000} {
		b.Run(fmt.Sprintf("flows=%d", n), func(b *testing.B) {
			k, _ := newKernel(b)
			track(b, datapath.UDP, addrPort("192.0.2.9:5000"), addrPort("192.0.2.1:4000"), addrPort("192.0.2.1:4000"), n)
			e := []datapath.Element{{
				Set: datapath.SetPublished, Net: prefix("0.0.0.0/0"), Proto: datapath.UDP, Port: 53,
				To: netip.MustParseAddr("10.7.0.2"), ToPort: 53,
			}}
			var waited, walked, library time.Duration
			for b.Loop() {
				start := time.Now()
				k.flows.forget(b.Context(), e, nil)
				waited += time.Since(start)
				k.flows.walks.Wait()
				walked += time.Since(start)
				start = time.Now()
				for _, family := range []netlink.InetFamily{unix.AF_INET, unix.AF_INET6} {
					if _, err := netlink.ConntrackDeleteFilters(netlink.ConntrackTable, family, none{}); err != nil {
						b.Fatal(err)
					}
				}
				library += time.Since(start)
			}
			b.ReportMetric(float64(waited.Microseconds())/float64(b.N), "waited-µs")
			b.ReportMetric(float64(walked.Microseconds())/float64(b.N), "walked-µs")
			b.ReportMetric(float64(library.Microseconds())/float64(b.N), "library-µs")
		})
	}
}

type none struct{}

func (none) MatchConntrackFlow(*netlink.ConntrackFlow) bool { return false }
