package ipam

import (
	"net/netip"
	"slices"
	"testing"
	"time"
)

func TestStalePoolReleasesNoLeaseOfSlot(t *testing.T) {
	for _, o := range []map[string]string{nil, {"keep": "0s"}} {
		l := newDHCPHost(t, o)
		l.startContainer(taskName(1), "", firstLeased)
		l.reboot(time.Minute, nil)
		l.ReleaseStalePool(t.Context(), leasedPool, nil)
		if pools := len(l.poolsWhere(every)); l.server.released != 0 || pools != 0 {
			t.Errorf("options %v: %d leases were released, and %d pools are left", o, l.server.released, pools)
		}
	}
}

func TestStaleRangeLeavesOtherNetworkAlone(t *testing.T) {
	h := newFrozenHost(t)
	subnet := netip.MustParsePrefix("10.1.0.0/24")
	local := h.do("pool local 10.1.0.0/24 sub 10.1.0.64/26")
	swarm := h.do("pool local 10.1.0.0/24 sub 10.1.0.128/26")
	h.hold(subnet.String(), "local", swarmID)
	if id := h.SolePool("", subnet); id != "" {
		t.Errorf("two networks have the sole pool %s", id)
	}
	stays := netip.MustParsePrefix(h.do("addr " + local + " for db")).Addr()
	slot := netip.MustParsePrefix(h.do("addr " + swarm + " for " + taskName(1))).Addr()
	auxiliary := netip.MustParsePrefix(h.do("addr " + swarm + " 10.1.0.100")).Addr()
	if id := h.PoolOfAddress("", subnet, auxiliary); id != swarm {
		t.Errorf("an address in the other range has pool %q, want %s", id, swarm)
	}
	h.ReleaseStalePool(t.Context(), swarm, []netip.Addr{auxiliary})
	h.ReleaseStalePool(t.Context(), local, nil) // one range is too few for two networks
	for a, want := range map[netip.Addr]bool{stays: true, slot: false, auxiliary: false} {
		if got := h.HasAddress("", subnet, a); got != want {
			t.Errorf("%s is assigned: %t, want %t", a, got, want)
		}
	}
}

func TestStalePoolBesideOtherIPAMIsGrantedAgain(t *testing.T) {
	const request = "pool local 10.1.0.0/24 sub 10.1.0.128/26"
	h := newFrozenHost(t)
	id := h.do(request)
	h.hold("10.1.0.0/24", "local", swarmID)
	h.restart()
	if _, released := h.ReleaseStalePool(t.Context(), id, nil); released {
		t.Error("a pool that either network may have counts as released")
	}
	if got := h.do(request); got != id {
		t.Errorf("the swarm's request: %s, want %s", got, id)
	}
}

func TestStalePoolWithLeaseOfSlotIsReleasedBesideOtherIPAM(t *testing.T) {
	l := newDHCPHost(t, nil)
	l.startContainer(taskName(1), "", firstLeased)
	l.hold(leasedSubnet, "local", swarmID)
	l.reboot(time.Minute, nil)
	if _, released := l.ReleaseStalePool(t.Context(), leasedPool, nil); !released {
		t.Error("the pool keeps the slot's lease")
	}
}

func TestReservationOfStalePoolIsRestored(t *testing.T) {
	const mac = "02:00:00:00:00:09"
	l := newDHCPHost(t, nil)
	_, err := l.Execute(t.Context(), Order{Do: "reserve", Name: "web.1", Address: netip.MustParseAddr(secondLeased), MAC: mac})
	must(t, err)
	l.restart()
	announced := l.EndingReservations(leasedPool)
	reservations, _ := l.ReleaseStalePool(t.Context(), leasedPool, nil)
	if !slices.Equal(announced, reservations) {
		t.Errorf("EndingReservations returned %v, and the release %v", announced, reservations)
	}
	id := l.up("lan0")
	for _, r := range reservations {
		l.RestoreReservation(t.Context(), id, r)
	}
	l.startContainer(taskName(1), "", secondLeased)
	if got := l.macAt(secondLeased); got != [6]byte{2, 0, 0, 0, 0, 9} {
		t.Errorf("the MAC address is %x, want %s", got, mac)
	}
}
