package rtnl

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/sirupsen/logrus"
	logtest "github.com/sirupsen/logrus/hooks/test"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/sysctl"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/tiertest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// openLinks enters a new namespace, the host, and returns a Links for it.
func openLinks(tb testing.TB) (*Links, *netnstest.NS) {
	tb.Helper()
	host := netnstest.Enter(tb)
	l, err := NewLinks(logrus.New(), datapath.Group, sysctl.New())
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(l.Close)
	return l, host
}

func ensureLinks(tb testing.TB, l *Links, s datapath.State) []string {
	tb.Helper()
	var d datapath.Done
	if err := l.Ensure(tb.Context(), s, &d); err != nil {
		tb.Fatal(err)
	}
	return d.Lines
}

func removeLinks(tb testing.TB, l *Links, s datapath.State) {
	tb.Helper()
	if err := l.Remove(tb.Context(), s); err != nil {
		tb.Fatal(err)
	}
}

func ownedLinks(tb testing.TB, l *Links) datapath.State {
	tb.Helper()
	all, err := l.List(tb.Context())
	if err != nil {
		tb.Fatal(err)
	}
	s, err := l.Owned(tb.Context(), all)
	if err != nil {
		tb.Fatal(err)
	}
	return s
}

// sameLinks fails unless the kernel has exactly want among weft's links.
func sameLinks(tb testing.TB, l *Links, want datapath.State) {
	tb.Helper()
	have := ownedLinks(tb, l)
	if missing, strays := want.Minus(have), have.Minus(want); !missing.Empty() || !strays.Empty() {
		tb.Fatalf("missing:\n%sstray:\n%s", missing, strays)
	}
}

func pairs(n int) datapath.State {
	s := datapath.State{Bridges: []datapath.Bridge{{Name: "wfnet", MAC: mac(1), MTU: 1500}}}
	for i := range n {
		s.Veths = append(s.Veths, datapath.Veth{Name: fmt.Sprintf("wf%d", i), Peer: fmt.Sprintf("wp%d", i), Master: "wfnet", MTU: 1500, PeerMAC: mac(byte(i))})
	}
	return s
}

// removeSerially removes the links one after another, and returns how long that took.
func removeSerially(tb testing.TB, k *Links, veths []datapath.Veth) time.Duration {
	tb.Helper()
	start := time.Now()
	for _, v := range veths {
		removeLinks(tb, k, datapath.State{Veths: []datapath.Veth{v}})
	}
	return time.Since(start)
}

// removeConcurrently removes the links with one goroutine for each, and returns how long that took.
func removeConcurrently(tb testing.TB, k *Links, veths []datapath.Veth) time.Duration {
	tb.Helper()
	start := time.Now()
	var wg sync.WaitGroup
	for _, v := range veths {
		wg.Go(func() {
			if err := k.Remove(tb.Context(), datapath.State{Veths: []datapath.Veth{v}}); err != nil {
				tb.Error(err)
			}
		})
	}
	wg.Wait()
	return time.Since(start)
}

func removeTogether(tb testing.TB, k *Links, veths []datapath.Veth) time.Duration {
	tb.Helper()
	start := time.Now()
	removeLinks(tb, k, datapath.State{Veths: veths})
	return time.Since(start)
}

// With more deletions than sockets, no link remains and no error is lost, whether the deletions come from many callers
// or from one. The test measures no times.
func TestParallelRemoveDeletesAllLinks(t *testing.T) {
	k, _ := openLinks(t)
	s := pairs(tiertest.Size(t, 200, 2*deleters))
	for _, f := range []func(testing.TB, *Links, []datapath.Veth) time.Duration{removeConcurrently, removeTogether} {
		ensureLinks(t, k, s)
		sameLinks(t, k, s)
		f(t, k, s.Veths)
		sameLinks(t, k, datapath.State{Bridges: s.Bridges})
	}
	if len(k.deletes) != deleters {
		t.Errorf("%d sockets came back to the pool of %d", len(k.deletes), deleters)
	}
}

func TestRemoveStopsWhenContextExpires(t *testing.T) {
	k, _ := openLinks(t)
	s := pairs(1)
	ensureLinks(t, k, s)
	for range deleters {
		c := <-k.deletes
		defer func() { k.deletes <- c }()
	}
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	if err := k.Remove(ctx, datapath.State{Veths: s.Veths}); !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "wf0") {
		t.Errorf("without a socket: %v", err)
	}
	sameLinks(t, k, s)
}

// BenchmarkRemove100 compares the removal of 100 veth pairs at once with their removal one after another.
func BenchmarkRemove100(b *testing.B) {
	k, _ := openLinks(b)
	s := pairs(100)
	var serial, concurrent, together time.Duration
	for b.Loop() {
		ensureLinks(b, k, s)
		serial += removeSerially(b, k, s.Veths)
		ensureLinks(b, k, s)
		concurrent += removeConcurrently(b, k, s.Veths)
		ensureLinks(b, k, s)
		together += removeTogether(b, k, s.Veths)
	}
	n := float64(b.N) * 100
	b.ReportMetric(float64(serial.Microseconds())/n, "serial-us")
	b.ReportMetric(float64(concurrent.Microseconds())/n, "concurrent-us")
	b.ReportMetric(float64(concurrent)/float64(serial), "concurrent/serial")
	b.ReportMetric(float64(together)/float64(serial), "together/serial")
}

// BenchmarkEnsureVeth compares Ensure for one veth pair with sending only the netlink message that creates it.
func BenchmarkEnsureVeth(b *testing.B) {
	for _, present := range []int{0, 900} {
		b.Run(fmt.Sprintf("present=%d", present), func(b *testing.B) { benchmarkEnsureVeth(b, present) })
	}
}

func benchmarkEnsureVeth(b *testing.B, present int) {
	b.Helper()
	k, _ := openLinks(b)
	s := pairs(present)
	ensureLinks(b, k, s)
	master, err := k.change.get("wfnet")
	if err != nil {
		b.Fatal(err)
	}
	const batch = 50
	var ours, bare []time.Duration
	for b.Loop() {
		var made []datapath.Veth
		for i := range 2 * batch {
			v := datapath.Veth{Name: fmt.Sprintf("v%d", i), Peer: fmt.Sprintf("p%d", i), Master: "wfnet", MTU: 1500, PeerMAC: mac(byte(i))}
			made = append(made, v)
			start := time.Now()
			if i%2 == 0 {
				ensureLinks(b, k, datapath.State{Veths: []datapath.Veth{v}})
				ours = append(ours, time.Since(start))
			} else {
				bareVeth(b, k.change, v, master.Index)
				bare = append(bare, time.Since(start))
			}
		}
		b.StopTimer()
		removeLinks(b, k, datapath.State{Veths: made})
		b.StartTimer()
	}
	slices.Sort(ours)
	slices.Sort(bare)
	o, r := ours[len(ours)/2], bare[len(bare)/2]
	b.ReportMetric(float64(o.Microseconds()), "ensure-us")
	b.ReportMetric(float64(r.Microseconds()), "bare-us")
	b.ReportMetric(float64(o)/float64(r), "ensure/bare")
}

// bareVeth creates a veth pair like Ensure does, with a single netlink message and no other work.
func bareVeth(b *testing.B, c *conn, v datapath.Veth, master int) {
	b.Helper()
	req := nl.NewNetlinkRequest(unix.RTM_NEWLINK, unix.NLM_F_CREATE|unix.NLM_F_EXCL|unix.NLM_F_ACK)
	info := nl.NewIfInfomsg(unix.AF_UNSPEC)
	info.Flags, info.Change = unix.IFF_UP, unix.IFF_UP
	req.AddData(info)
	req.AddData(nl.NewRtAttr(unix.IFLA_IFNAME, nl.ZeroTerminated(v.Name)))
	req.AddData(nl.NewRtAttr(unix.IFLA_MASTER, nl.Uint32Attr(uint32(master))))
	req.AddData(nl.NewRtAttr(unix.IFLA_MTU, nl.Uint32Attr(uint32(v.MTU))))
	req.AddData(nl.NewRtAttr(unix.IFLA_GROUP, nl.Uint32Attr(datapath.Group)))
	kind := nl.NewRtAttr(unix.IFLA_LINKINFO, nil)
	kind.AddRtAttr(nl.IFLA_INFO_KIND, nl.NonZeroTerminated("veth"))
	kind.AddRtAttr(nl.IFLA_INFO_DATA, nil).AddChild(vethPeer(v, 0))
	req.AddData(kind)
	if _, err := c.Execute(req, 0); err != nil {
		b.Fatal(err)
	}
}

func BenchmarkOwned1000(b *testing.B) {
	k, _ := openLinks(b)
	ensureLinks(b, k, pairs(1000))
	b.ResetTimer()
	for b.Loop() {
		if s := ownedLinks(b, k); len(s.Veths) != 1000 {
			b.Fatalf("%d veths", len(s.Veths))
		}
	}
}

// A port of weft's bridge is recognized as such even if the kernel chose a MAC address with the mark for Open vSwitch.
func TestBridgePortIsNotMistakenForOVSPort(t *testing.T) {
	k, host := openLinks(t)
	s := pairs(1)
	s.Veths[0].PeerMAC = datapath.MAC{}
	ensureLinks(t, k, s)
	host.Exec("ip", "link", "set", "wf0", "address", "fe:fe:00:00:00:01")
	sameLinks(t, k, s)
}

// Owned is complete although other links come and go during its dump, which the kernel then interrupts. Each call meets
// only a few changes, so it never runs out of tries.
func TestOwnedIsCompleteWhileLinksChange(t *testing.T) {
	k, _ := openLinks(t)
	s := datapath.State{Bridges: []datapath.Bridge{{Name: "wfnet", MAC: mac(1), MTU: 1500}}}
	for i := range 300 {
		s.Veths = append(s.Veths, datapath.Veth{Name: fmt.Sprintf("wf%d", i), Peer: fmt.Sprintf("wp%d", i), Master: "wfnet", MTU: 1500})
	}
	ensureLinks(t, k, s)
	others := &conn{Socket: k.change.Socket} // group 0 is not weft's, so Owned never returns these links
	churn := func() error {
		if err := others.create(Link{Name: "churn", Kind: "bridge"}); err != nil {
			return err
		}
		l, err := others.get("churn")
		if err != nil {
			return err
		}
		return others.remove(l.Index)
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	for range tiertest.Size(t, 40, 10) {
		wg.Go(func() {
			if err := churn(); err != nil {
				t.Errorf("churn: %v", err)
			}
		})
		sameLinks(t, k, s)
		wg.Wait()
	}
}

// Sub-interfaces in containers count too, and the check leaves nothing behind.
func TestHasSubInterfacesSeesIntoContainers(t *testing.T) {
	k, host := openLinks(t)
	host.Exec("sh", "-ec", "ip link add lan0 type veth peer name far; ip link set lan0 up; ip link set far up")
	waittest.Until(t, "a work queue of the kernel reports the carrier", func() bool {
		return strings.Contains(host.Exec("ip", "-br", "link", "show", "lan0"), " UP ")
	})
	lan, err := k.change.get("lan0")
	if err != nil {
		t.Fatal(err)
	}
	hasSubInterfaces := func(when string, want bool) {
		t.Helper()
		before := host.Exec("ip", "-d", "link", "show", "lan0")
		got, err := k.hasSubInterfaces(t.Context(), lan.Index)
		if err != nil || got != want {
			t.Errorf("%s: carries %v, %v", when, got, err)
		}
		if after := host.Exec("ip", "-d", "link", "show", "lan0"); after != before {
			t.Errorf("%s: lan0 was changed from %s to %s", when, before, after)
		}
		if out := host.Exec("ip", "-br", "link"); strings.Contains(out, "wft") {
			t.Errorf("%s: left behind: %s", when, out)
		}
	}
	hasSubInterfaces("alone", false)
	for _, mode := range []string{"bridge", "private", "vepa", "passthru"} {
		host.Exec("ip", "link", "add", "link", "lan0", "name", "mv0", "type", "macvlan", "mode", mode)
		hasSubInterfaces(mode, true)
		container := netnstest.New(t)
		container.Take("mv0", "eth0", netip.MustParsePrefix("192.0.2.77/24"))
		hasSubInterfaces(mode+" in a container", true)
		container.Exec("ip", "link", "del", "eth0")
		hasSubInterfaces(mode+" gone", false)
	}
	host.Exec("ip", "link", "add", "link", "lan0", "name", fmt.Sprintf("wft%d", lan.Index), "group", fmt.Sprint(datapath.Group),
		"type", "macvlan", "mode", "passthru")
	hasSubInterfaces("interrupted before", false)
}

// A kernel without the tc filter for 127.0.0.0/8 is logged once. Only the nftables table then protects the host.
func TestMissingBPFClassifierIsLoggedOnce(t *testing.T) {
	k, _ := openLinks(t)
	log, logged := logtest.NewNullLogger()
	k.log, k.localnet.other = log, "none"
	s := datapath.State{Bridges: []datapath.Bridge{{Name: "wfnet", MAC: mac(1), MTU: 1500, Addrs: []netip.Prefix{netip.MustParsePrefix("10.7.0.1/24")}}}}
	ensureLinks(t, k, s)
	if lines := ensureLinks(t, k, s); len(lines) != 0 {
		t.Errorf("the second time changed %q", lines)
	}
	sameLinks(t, k, s)
	if all := logged.AllEntries(); len(all) != 1 || !strings.Contains(all[0].Message, "cls_bpf") {
		t.Errorf("said %v, want one line", all)
	}
}
