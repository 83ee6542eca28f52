package ipam

import (
	"context"
	"net/netip"
	"testing"
)

func TestPinHoldsInNetworksWithBothNamesOfRenamedLink(t *testing.T) {
	l := newDHCPHost(t, nil)
	l.wantUnnamed(leasedPool, "", firstLeased)
	mac := l.macAt(firstLeased)
	l.orderPin("pin", firstLeased)
	l.stopContainers(firstLeased)
	l.up("lan0")
	l.do("unpool " + leasedPool)
	clear(l.server.leases)

	l.networks.LinkToLAN = func(context.Context, string, netip.Addr) string { return "enp1s0" }
	pool := l.up("enp1s0")
	l.wantUnnamed(pool, "", secondLeased)
	l.wantUnnamed(pool, firstLeased, firstLeased)
	if got := l.macAt(firstLeased); got != mac {
		t.Errorf("MAC address %x, was %x", got, mac)
	}
	l.orderPin("pin", firstLeased)
	if list := l.pinsStatus(); len(list) != 1 {
		t.Errorf("pins after a repeated command: %v, want one", list)
	}
	l.restart()
	l.do("free " + pool + " " + firstLeased)
	if l.server.released != 0 {
		t.Error("the pinned lease was released after a restart of the plugin")
	}
}
