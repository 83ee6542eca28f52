package overlay

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/cluster"
)

// routedVNI is the number that all releases must compute for 10.44.0.0/16.
const routedVNI = 14756385

func startRouted(b *fakeHost) record.Network {
	b.start(JoinConfig{Keys: [][]byte{keyOf("secret")}})
	n := testNetwork(0)
	n.Mode = record.ModeRouted
	b.c.PublishRouted(n, nil)
	return n
}

func TestRoutedGroupsFollowOtherHosts(t *testing.T) {
	b := newFakeHost(t)
	n := startRouted(b)
	b.c.checkUnderlay(t.Context(), b)
	own, _ := b.c.table.Advertisement("me", routedVNI)
	if err := own.Check(cluster.Latest(time.Now())); err != nil {
		t.Fatal(err)
	}
	addr := netip.MustParseAddr("10.44.0.80")
	hear := func(host int, port uint16, groups ...string) {
		t.Helper()
		p := cluster.Advertisement{Host: id(host), VNI: routedVNI, Version: 1, VTEP: vtep(host), Port: port}
		p.Endpoints = []cluster.Endpoint{{MAC: mac(1), Addrs: []netip.Addr{addr, netip.MustParseAddr("fd99::1")}, Groups: groups}}
		b.c.table.Heard(p.Host, p.Name)
		if _, err := b.c.table.Merge(cluster.Report{Advertisement: p}); err != nil {
			t.Fatal(err)
		}
	}
	has := func(when, want string) {
		t.Helper()
		if got := b.c.RoutedParties(n); len(got) != 1 || strings.Join(got[addr].Groups, ",") != want {
			t.Errorf("%s: %v, want only %s in %s", when, got, addr, want)
		}
	}
	hear(1, 0, "ops", "web")
	hear(2, Port, "db")
	has("beside an overlay with the same number", "ops,web")
	hear(3, 0, "db", "web")
	has("anycast", "web")
	b.c.table.Unreachable(id(1))
	has("with one host unreachable", "db,web")
	if len(b.c.Reports())+len(b.c.Status().Peers[0].Networks) > 0 {
		t.Error("the network is shown as an overlay")
	}
	b.c.afterFullUpdate(t.Context(), routedVNI)
	startRouted(b)
	has("after a restart", "web")
}

func TestRoutedNetworkYieldsItsVNIToOverlay(t *testing.T) {
	b := newFakeHost(t)
	n := startRouted(b)
	tunneled := testNetwork(routedVNI)
	tunneled.ID, tunneled.VNI, tunneled.Port = strings.Repeat("cd", 32), routedVNI, Port
	b.c.Publish(tunneled, nil)
	b.c.PublishRouted(n, nil)
	shared := b.c.SharesGroups(n)
	b.c.WithdrawRouted(n)
	if own, _ := b.c.table.Advertisement("me", routedVNI); shared || own.Port != Port || !b.logged("this host only") {
		t.Errorf("shares groups: %t; advertises %+v", shared, own)
	}
}
