package ipam

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/ipam/options"
)

// orderPin executes pin, unpin or forget for the container web.
func (h *testHost) orderPin(do, address string) {
	h.tb.Helper()
	o := Order{Do: do, Name: "web", Address: netip.MustParseAddr(address), Pool: netip.MustParsePrefix(leasedSubnet), MAC: "02:00:00:00:00:07"}
	if _, err := h.Execute(h.tb.Context(), o); err != nil {
		h.tb.Fatal(err)
	}
}

// wantUnnamed requests an address as Docker does before version 29.
func (h *testHost) wantUnnamed(pool, ip, want string) {
	h.tb.Helper()
	if got := h.addressFor(pool, "", ip); got != want+"/24" {
		h.tb.Fatalf("--ip %q: %s, want %s", ip, got, want)
	}
}

func TestPinnedLeaseKeepsItsClient(t *testing.T) {
	for name, c := range map[string]struct {
		recreatedOn []string // the links of the new networks; the containers use the last
		lostLeases  bool
	}{
		"reboot":                {},
		"server without leases": {lostLeases: true},
		"recreated network":     {recreatedOn: []string{"lan0"}},
		"another space":         {recreatedOn: []string{"lan0", "lan0"}, lostLeases: true},
		"renamed parent":        {recreatedOn: []string{"enp1s0"}},
	} {
		t.Run(name, func(t *testing.T) {
			l := newDHCPHost(t, nil)
			pool := leasedPool
			l.wantUnnamed(pool, "", firstLeased)
			mac := l.macAt(firstLeased)
			l.orderPin("pin", firstLeased)
			l.stopContainers(firstLeased)
			if c.recreatedOn != nil {
				l.do("unpool " + pool)
			}
			if c.lostLeases {
				clear(l.server.leases)
			}
			l.reboot(time.Minute, nil)
			for _, link := range c.recreatedOn {
				l.addressed = hostOn(link, "10.77.0.5/24")
				pool = l.up(link)
			}
			l.wantUnnamed(pool, "", secondLeased)
			l.wantUnnamed(pool, firstLeased, firstLeased)
			if l.macAt(firstLeased) != mac || l.server.released != 0 {
				t.Errorf("MAC address %x, was %x; %d releases", l.macAt(firstLeased), mac, l.server.released)
			}
		})
	}
}

func TestPinnedLeaseIsReusedOnlyByItsContainer(t *testing.T) {
	l := newDHCPHost(t, nil)
	l.wantUnnamed(leasedPool, "", firstLeased)
	l.orderPin("pin", firstLeased)
	l.stopContainers(firstLeased)
	l.reboot(time.Minute, dhcp.ErrSilent)
	if got := l.addressFor(leasedPool, "", ""); !strings.Contains(got, dhcp.ErrSilent.Error()) {
		t.Errorf("an unpinned container got %s", got)
	}
	l.wantUnnamed(leasedPool, firstLeased, firstLeased)
}

func TestPinnedClientSurvivesEngineUpgrade(t *testing.T) {
	l := newDHCPHost(t, nil)
	l.wantUnnamed(leasedPool, "", firstLeased)
	mac := l.macAt(firstLeased)
	l.orderPin("pin", firstLeased)
	l.stopContainers(firstLeased)
	l.addressFor(leasedPool, "web", firstLeased)
	lease, _ := l.only().leases.Last(netip.MustParseAddr(firstLeased))
	if lease.Identity.MAC != mac || lease.Identity.Name != "web" {
		t.Errorf("client %+v, want web with %x", lease.Identity, mac)
	}
}

func TestPinnedAddressIsNeverChosen(t *testing.T) {
	for _, end := range []string{"unpin", "forget"} {
		const pinned = "10.77.0.1"
		h := newTestHost(t)
		pool, err := h.createPool(leasedSubnet, nil)
		must(t, err)
		h.wantUnnamed(pool, "", pinned)
		h.orderPin("pin", pinned)
		h.do("free " + pool + " " + pinned)
		h.do("unpool " + pool)
		h.restart()
		_, err = h.createPool(leasedSubnet, nil)
		must(t, err)
		h.wantUnnamed(pool, "", "10.77.0.2")
		h.wantUnnamed(pool, pinned, pinned)
		if mac, _ := h.MACOf("", netip.MustParsePrefix(leasedSubnet), netip.MustParseAddr(pinned)); mac != (options.MAC{2, 0, 0, 0, 0, 7}) {
			t.Errorf("MAC address %x", mac)
		}
		h.do("free " + pool + " " + pinned)
		h.orderPin(end, pinned)
		h.wantUnnamed(pool, "", pinned)
	}
}

func TestForgetRefusesNameWithTwoPinsInPool(t *testing.T) {
	h := newTestHost(t)
	_, err := h.createPool(leasedSubnet, nil)
	must(t, err)
	stale, live := netip.MustParseAddr("10.77.0.1"), netip.MustParseAddr("10.77.0.2")
	for _, a := range []netip.Addr{stale, live} {
		_, err = h.Execute(t.Context(), Order{Do: "pin", Name: "web", Address: a, Pool: netip.MustParsePrefix(leasedSubnet)})
		must(t, err)
	}
	if done, err := h.Execute(t.Context(), Order{Do: "forget", Name: "web"}); err == nil {
		t.Fatalf("forget web: %s, want a refusal", done)
	}
	_, err = h.Execute(t.Context(), Order{Do: "forget", Address: stale})
	must(t, err)
	if left := h.pinsStatus(); len(left) != 1 || left[0].Address != live {
		t.Errorf("pins %v, want only %s", left, live)
	}
}

func TestForgetRefusesPinInUse(t *testing.T) {
	l := newDHCPHost(t, nil)
	l.wantUnnamed(leasedPool, "", firstLeased)
	l.orderPin("pin", firstLeased)
	forget := Order{Do: "forget", Address: netip.MustParseAddr(firstLeased)}
	if _, err := l.Execute(t.Context(), forget); err == nil || !strings.Contains(err.Error(), "weft address pin --undo web") {
		t.Fatalf("forget while web runs: %v, want advice to undo", err)
	}
	l.stopContainers(firstLeased)
	if done, err := l.Execute(t.Context(), forget); err != nil || !strings.Contains(done, "keeps its --ip") {
		t.Errorf("forget after web stopped: %q, %v; want what remains", done, err)
	}
}
