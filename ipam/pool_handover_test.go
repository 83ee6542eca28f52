package ipam

import (
	"net/netip"
	"slices"
	"testing"
)

func TestReservationIsHandedToNextNetwork(t *testing.T) {
	l := newDHCPHost(t, nil)
	l.orderSays(Order{Do: "reserve", Name: "pihole", Address: netip.MustParseAddr(piholeAddress), MAC: "02:00:00:00:00:53"}, "is reserved")
	subnets := []netip.Prefix{netip.MustParsePrefix("10.77.0.0/24")}
	before := l.ExportReservations("lan0", subnets)
	l.down(leasedPool, piholeAddress)
	l.up("lan0")
	for range 2 {
		if err := l.ImportReservations(t.Context(), "lan0", subnets, before); err != nil {
			t.Fatal(err)
		}
	}
	if got := l.ExportReservations("lan0", subnets); len(got) != 1 || got[0].MAC == "" || !slices.Equal(got, before) {
		t.Errorf("got %v, want %v", got, before)
	}
	if saved := l.savedBindingsStatus(); len(saved) > 0 {
		t.Errorf("saved bindings are left: %v", saved)
	}
}
