package netdev

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/mdlayher/netlink"
	logtest "github.com/sirupsen/logrus/hooks/test"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/testutil/netnstest"
)

// Sample objects of each manager, for an overlay network, a bridge network and a LAN network.
var (
	sampleLinks = map[int]string{70: "vx0", 71: "br0", 72: "veth0", 73: "veth1", 74: "eth0", 75: "wfs0", 76: "other0", 77: sampleQueue}
	sampleQueue = datapath.Shaper{Link: "veth0"}.Queue()

	sampleAddr = netip.MustParseAddr("10.4.0.2")
	sampleMAC  = datapath.MAC{2, 0, 0, 0, 0, 1}

	sampleFastPaths = []datapath.FastPath{
		{Tunnel: "vx0", Link: "veth0", Own: datapath.InterfaceAddrs{MAC: sampleMAC, Addr4: sampleAddr}},
		{Tunnel: "vx0", Link: "vx0"},
		{Tunnel: "vx0", Link: "veth0", MAC: sampleMAC},
		{Tunnel: "vx0", Link: "vx0", MAC: datapath.MAC{2, 0, 0, 0, 0, 2}},
		{Tunnel: datapath.BridgePrefix + "0", Link: datapath.BridgePrefix + "0"},
		{Tunnel: datapath.BridgePrefix + "0", Link: "veth1"},
		{Tunnel: datapath.BridgePrefix + "0", Link: "veth1", MAC: datapath.MAC{2, 0, 0, 0, 0, 3}},
	}
	sampleMarkers = []datapath.Marker{
		{Link: "veth1", Priority: 5},
		{Link: "veth0", Set: true, DSCP: 46, Priority: 5, Shaped: true},
	}
	sampleServicePorts   = []datapath.ServicePort{{Tunnel: "vx0", Link: "veth0", Addr: sampleAddr}}
	sampleServiceEntries = []datapath.ServiceEntry{
		{Tunnel: "vx0", Addr: netip.MustParseAddr("10.4.0.9"), MAC: datapath.ServiceMAC},
		{Tunnel: "vx0", Addr: netip.MustParseAddr("10.4.0.9"), Slot: 1, Task: sampleAddr},
	}
	sampleReturnPaths = []datapath.ReturnPath{
		{Tunnel: "vx0", Bridge: "br0", Gateway: datapath.MAC{2, 0, 0, 0, 0, 0xfe}, Host: datapath.MAC{2, 0x77, 192, 0, 2, 1}},
		{Tunnel: "vx0", Host: datapath.MAC{2, 0x77, 192, 0, 2, 2}},
		{Tunnel: "vx0", Proto: unix.IPPROTO_TCP, Port: netip.AddrPortFrom(sampleAddr, 80)},
	}
	sampleRedirect = hostRedirect{index: 75, mac: sampleMAC,
		Link: "wfs0", Parent: "eth0",
		OffLink:     []netip.Addr{netip.MustParseAddr("172.17.0.1"), netip.MustParseAddr("fd00:17::1")},
		MDNSSources: []netip.Addr{netip.MustParseAddr("169.254.1.1")},
		Containers:  map[netip.Addr]datapath.MAC{netip.MustParseAddr("192.0.2.5"): {}, netip.MustParseAddr("fd00:1::5"): {}}}
	sampleFilter = SourceFilter{Link: "wfs0", Card: "eth0", MAC: sampleMAC}
)

func sampleIndex(link string) (int, error) {
	for index, name := range sampleLinks {
		if name == link {
			return index, nil
		}
	}
	return 0, fmt.Errorf("no sample link %s", link)
}

var managerNames = []string{"FastPaths", "Markers", "Services", "ReturnPaths", "HostRedirects", "SourceFilters"}

// sampleManager gives tests the same handle on each of the six managers.
type sampleManager struct {
	*table
	usable func(time.Time) bool
	// ensure creates or repairs the sample objects.
	ensure func(*datapath.Done) error
	// intact reports whether Owned returns exactly the sample objects. It is nil for a manager without Owned.
	intact func() (bool, error)
}

// newSampleManager returns a manager in a new namespace that has the sample links. It has probed the kernel already,
// because a probe is a transaction too.
func newSampleManager(t *testing.T, name string) sampleManager {
	t.Helper()
	ns := netnstest.New(t)
	script := ""
	for index, link := range sampleLinks {
		script += fmt.Sprintf("link add %s index %d type bridge\n", link, index)
	}
	ns.Exec("sh", "-c", `printf %s "$0" | ip -batch -`, script)

	log, logged := logtest.NewNullLogger()
	fastPaths, services, returns, markers := New(log, "weft", ns.Fd)
	t.Cleanup(fastPaths.Close)
	ctx := t.Context()
	m := sampleManager{table: fastPaths.table}
	switch name {
	case "FastPaths":
		m.usable = fastPaths.usableLocked
		m.ensure = func(d *datapath.Done) error { return fastPaths.Ensure(ctx, sampleFastPaths, sampleIndex, d) }
		m.intact = func() (bool, error) {
			have, _, err := fastPaths.Owned(ctx, sampleLinks)
			return sameElements(have, sampleFastPaths), err
		}
	case "Markers":
		m.usable = fastPaths.usableLocked // both need nft_fwd_netdev
		m.ensure = func(d *datapath.Done) error { return markers.Ensure(ctx, sampleMarkers, sampleIndex, d) }
		m.intact = func() (bool, error) {
			have, err := markers.Owned(ctx, sampleLinks)
			return sameElements(have, sampleMarkers), err
		}
	case "Services":
		m.usable = services.usableLocked
		m.ensure = func(d *datapath.Done) error { return services.Ensure(ctx, sampleServicePorts, sampleServiceEntries, d) }
		m.intact = func() (bool, error) {
			ports, entries, _, err := services.Owned(ctx)
			return sameElements(ports, sampleServicePorts) && sameElements(entries, sampleServiceEntries), err
		}
	case "ReturnPaths":
		m.usable = returns.usableLocked
		m.ensure = func(d *datapath.Done) error { return returns.Ensure(ctx, sampleReturnPaths, d) }
		m.intact = func() (bool, error) {
			have, _, err := returns.Owned(ctx)
			return sameElements(have, sampleReturnPaths), err
		}
	case "HostRedirects":
		redirects := returns.HostRedirects()
		m.usable = redirects.usableLocked
		m.ensure = func(*datapath.Done) error {
			_, err := redirects.Set(ctx, sampleRedirect.HostAccess, sampleRedirect.index, sampleRedirect.mac)
			return err
		}
	case "SourceFilters":
		filters := returns.SourceFilters()
		m.usable = filters.usableLocked
		m.ensure = func(*datapath.Done) error { return filters.Ensure(ctx, sampleFilter) }
	}
	if !m.usable(deadline(ctx)) {
		reason := errors.New("the probe timed out")
		if entry := logged.LastEntry(); entry != nil {
			reason = errors.New(entry.Message)
		}
		netnstest.Lacks(t, "the chains of "+name, reason)
	}
	return m
}

func sameElements[T comparable](have, want []T) bool {
	missing := func(element T) bool { return !slices.Contains(have, element) }
	return len(have) == len(want) && !slices.ContainsFunc(want, missing)
}

// generation returns the number that the kernel increments with each nftables transaction in the namespace.
func (m sampleManager) generation(t *testing.T) (number uint32) {
	t.Helper()
	reply, err := m.getLocked(deadline(t.Context()), unix.NFT_MSG_GETGEN, "")
	if err != nil {
		t.Fatal(err)
	}
	err = attributes(reply, func(ad *netlink.AttributeDecoder) {
		if ad.Type() == unix.NFTA_GEN_ID {
			number = ad.Uint32()
		}
	})
	if err != nil || number == 0 {
		t.Fatalf("generation %d: %v", number, err)
	}
	return number
}

// expectNothingToRepair fails the test if the manager finds a difference from the sample objects, or changes anything.
func (m sampleManager) expectNothingToRepair(t *testing.T) {
	t.Helper()
	before := m.generation(t)
	if m.intact != nil {
		if intact, err := m.intact(); err != nil || !intact {
			t.Errorf("Owned does not return the sample objects; error: %v", err)
		}
	}
	var done datapath.Done
	if err := m.ensure(&done); err != nil {
		t.Fatal(err)
	}
	if len(done.Lines) > 0 {
		t.Errorf("Ensure logged %q", done.Lines)
	}
	if after := m.generation(t); after != before {
		t.Errorf("the ruleset went from generation %d to %d", before, after)
	}
}
