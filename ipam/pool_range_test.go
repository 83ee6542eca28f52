package ipam

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weftnet/weft/internal/lanlink"
	"github.com/weftnet/weft/internal/testutil/waittest"
	"github.com/weftnet/weft/ipam/poolstatus"
	"github.com/weftnet/weft/ipam/space"
)

func wantResults(t *testing.T, h *testHost, callsAndResults ...string) {
	t.Helper()
	for n := 0; n < len(callsAndResults); n += 2 {
		if got := h.do(callsAndResults[n]); !strings.Contains(got, callsAndResults[n+1]) {
			t.Fatalf("%s: got %s, want %s", callsAndResults[n], got, callsAndResults[n+1])
		}
	}
}

func TestNonCIDRRangesShareSubnetAndSurviveRestart(t *testing.T) {
	const first, second = "weft-local,10.1.0.0/24,10.1.0.201-10.1.0.204", "weft-local,10.1.0.0/24,10.1.0.205-10.1.0.220"
	h := newTestHost(t)
	wantResults(t, h, "pool local 10.1.0.0/24 range=10.1.0.201-204", first, "addr "+first, "10.1.0.201/24")
	h.hold("10.1.0.0/24", localID)
	h.restart()
	wantResults(t, h,
		"pool local 10.1.0.0/24 range=10.1.0.204-220", "10.1.0.204-10.1.0.220 of subnet 10.1.0.0/24 overlaps 10.1.0.201-10.1.0.204",
		"pool local 10.1.0.0/24 range=10.1.0.205-220", second, "addr "+second, "10.1.0.205/24",
		"addr "+first, "10.1.0.202/24", "addr "+first, "10.1.0.203/24", "addr "+first, "10.1.0.204/24",
		"addr "+first, "no free address left in 10.1.0.201-10.1.0.204",
		"unpool "+first, "ok")
	if pools := h.Status(t.Context()).Pools; len(pools) != 1 || pools[0].ID != second {
		t.Errorf("status has %+v", pools)
	}
}

func TestNewNetworkIsRefusedForARangeWithHostBits(t *testing.T) {
	h := newTestHost(t)
	h.name = "h2"
	h.restart()
	subnet := netip.MustParsePrefix("10.1.0.0/24")
	wantResults(t, h, "pool local 10.1.0.0/24 range=h2:10.1.0.200/27", "10.1.0.192/27")
	if err := h.CheckNewNetwork(space.Local, "", subnet); !strings.Contains(fmt.Sprint(err), "write 10.1.0.192/27 for that, or 10.1.0.200-10.1.0.223") {
		t.Errorf("got %v", err)
	}
	if err := h.CheckNewNetwork("LocalDefault", "", subnet); err != nil {
		t.Errorf("a network with Docker's IPAM: %v", err)
	}
	wantResults(t, h, "unpool weft-local,10.1.0.0/24,10.1.0.192/27", "ok", "pool local 10.1.0.0/24 range=h2:10.1.0.192/27", "10.1.0.192/27")
	if err := h.CheckNewNetwork(space.Local, "", subnet); err != nil {
		t.Errorf("the corrected option: %v", err)
	}
}

func TestDHCPTrueChoosesTheInterfaceAndRefusesAnotherParent(t *testing.T) {
	h := newTestHost(t)
	subnet := netip.MustParsePrefix(leasedSubnet)
	h.more = func(c *testConfig) {
		c.DHCP = &modelServer{now: time.Now, step: func(do func() error) error { return do() }, leases: map[netip.Addr]serverLease{}}
		c.LANInterface = func(_ context.Context, subnets ...netip.Prefix) (string, error) {
			return lanlink.Host{Defaults: []string{"eth0"}, Links: []lanlink.Link{
				{Name: "lan0", Ethernet: true, Carrier: true, Addrs: []netip.Prefix{netip.MustParsePrefix("10.77.0.2/24")}},
				{Name: "eth0", Ethernet: true, Carrier: true},
			}}.Choose(subnets...)
		}
	}
	h.restart()
	wantResults(t, h, "pool local "+leasedSubnet+" dhcp=true", leasedPool, "pool local fd00::/64 dhcp=true", "dhcp=lan0,fd00::/64")
	if err := h.CheckNewNetwork(space.Local, "lan0", subnet); err != nil {
		t.Error(err)
	}
	wantResults(t, h, "unpool "+leasedPool, "ok", "pool local 4 dhcp=auto", "dhcp=eth0,"+leasedSubnet)
	if err := h.CheckNewNetwork(space.Local, "dh0", subnet); !strings.Contains(fmt.Sprint(err), "weft chose eth0, but the network is on dh0; write dhcp=dh0") {
		t.Errorf("got %v", err)
	}
}

func TestDividedSpaceObtainsEveryAddressOfARange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, all := newSites(t, 2)
		const id = "blocks=blue,10.44.0.0/24,10.44.0.201-10.44.0.204"
		wantResults(t, all[0].testHost, "pool local 10.44.0.0/24 space=blue", "blocks=blue")
		wantResults(t, all[1].testHost, "pool local 10.44.0.0/24 space=blue range=10.44.0.201-204", id)
		for range 4 {
			wantResults(t, all[1].testHost, "addr "+id, "10.44.0.20")
		}
		wantResults(t, all[1].testHost, "addr "+id, "no free address")
	})
}

func TestSharedSpaceKeepsARangeAcrossARestart(t *testing.T) {
	_, all := newHosts(t, 1)
	const id = "space=blue,10.44.0.0/16,10.44.0.201-10.44.0.204"
	h := all[0]
	if got := h.do("pool local 10.44.0.0/16 space=blue range=10.44.0.201-204"); got != id {
		t.Fatal(got)
	}
	h.restart()
	waittest.Until(t, "the pool with its range", func() bool {
		pools := h.Status(t.Context()).Pools
		return len(pools) == 1 && pools[0].ID == id
	})
}

func TestFallbackRangeAcceptsFirstDashLastNotation(t *testing.T) {
	l := newDHCPHost(t, map[string]string{"dhcp_fallback": "10.77.0.241 - 242"})
	l.dhcp.Servers = &silentServer{modelServer: l.server, off: true}
	for _, want := range []string{"10.77.0.241/24", "10.77.0.242/24", "no free address left in 10.77.0.241-10.77.0.242"} {
		if got := l.addressFor(leasedPool, "", ""); !strings.Contains(got, want) {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

// This host alone chooses addresses from the --ip-range, or from the whole pool. If other hosts or another IPAM choose
// too, Source returns no range.
func TestSourceReturnsRangeThatOnlyThisHostAssigns(t *testing.T) {
	h := newFrozenHost(t)
	h.do("pool local 10.1.0.0/24")
	h.do("pool local 10.2.0.0/24 sub 10.2.0.128/25")
	for pool, want := range map[string]string{"10.1.0.0/24": "10.1.0.0/24", "10.2.0.0/24": "10.2.0.128/25", "10.3.0.0/24": "", "10.2.0.0/16": ""} {
		got, space := h.Source("", netip.MustParsePrefix(pool))
		if got.IsValid() != (want != "") || got.IsValid() && got.String() != want || space != "/" {
			t.Errorf("%s: %s, %s; want %q", pool, got, space, want)
		}
	}
}

// Source returns the same name for a divided space on all its hosts. If another pool has the subnet too, Source returns
// nothing.
func TestSourceNamesDividedSpaceAlikeOnAllHosts(t *testing.T) {
	t.Parallel()
	l, all := newSites(t, 2)
	play(t, l, all, div24, `
		alpha: pool local 10.44.0.0/24 space=blue -> P
		beta: pool local 10.44.0.0/24 space=blue -> P`)
	want := "blue/" + all[0].blocksOf(div24).Origin
	for _, s := range all {
		if alone, space := s.Source("", netip.MustParsePrefix("10.44.0.0/24")); alone.IsValid() || space != want {
			t.Errorf("%s: %s, %q; want no range, and %q", s.name, alone, space, want)
		}
	}
	play(t, l, all, div24, "beta: pool local 10.44.0.0/24 -> weft-local,10.44.0.0/24")
	if alone, space := all[1].Source("", netip.MustParsePrefix("10.44.0.0/24")); alone.IsValid() || space != "" {
		t.Errorf("with two pools: %s, %q", alone, space)
	}
}

// Only the addresses of the --ip-range count as free.
func TestStatusWarnsWhenIPRangeIsFull(t *testing.T) {
	h := newFrozenHost(t)
	pool := func() poolstatus.Pool { return h.Status(t.Context()).Pools[0] }
	h.do("pool local 10.1.0.0/24 sub 10.1.0.8/30")
	h.do("gw weft-local,10.1.0.0/24,10.1.0.8/30 10.1.0.1")
	if s := pool(); s.Size != "5" || s.Used != 1 || s.Warning != "" {
		t.Errorf("a gateway outside the range: %+v", s)
	}
	for range 4 {
		h.do("addr weft-local,10.1.0.0/24,10.1.0.8/30")
	}
	s := pool()
	const warning = "4 of 4 addresses of --ip-range 10.1.0.8/30 are in use"
	if s.Size != "5" || s.Used != 5 || s.Warning != warning || !strings.Contains(s.Remedy, "a larger --ip-range") {
		t.Errorf("a full range: %+v", s)
	}
}
