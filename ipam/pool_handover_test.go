package ipam

import (
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"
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

// borrowedAddress is a script after which beta has one address from the middle of alpha's block.
const borrowedAddress = `
	alpha: pool local 10.44.0.0/24 space=blue -> P
	beta: pool local 10.44.0.0/24 space=blue -> P
	beta: addr P 10.44.0.77 for db -> 10.44.0.77/24
	beta: free P 10.44.0.77 -> ok`

var dividedSubnets = []netip.Prefix{netip.MustParsePrefix("10.44.0.0/24")}

func TestNextNetworkGetsBorrowedAddressWhileItsOwnerIsOff(t *testing.T) {
	t.Parallel()
	for keep, want := range map[time.Duration]string{0: "error: …alpha…", time.Hour: "10.44.0.77/24"} {
		synctest.Test(t, func(t *testing.T) {
			l, all := newSites(t, 2)
			play(t, l, all, div24, borrowedAddress)
			all[1].KeepBlocks("", dividedSubnets, keep)
			// The driver refuses the first successor, and the second one is the rollback.
			play(t, l, all, div24, `
				alpha: off
				beta: unpool P -> ok
				beta: pool local 10.44.0.0/24 space=blue -> P
				beta: unpool P -> ok
				beta: pool local 10.44.0.0/24 space=blue -> P
				beta: addr P 10.44.0.77 for db -> `+want)
		})
	}
}

func TestKeptBlocksAreHandedOverIfNoNetworkFollows(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newSites(t, 2)
		play(t, l, all, div24, borrowedAddress)
		beta := all[1]
		beta.KeepBlocks("", dividedSubnets, 10*time.Minute)
		play(t, l, all, div24, "beta: unpool P -> ok")
		time.Sleep(9 * time.Minute)
		if len(beta.blocksOf(div24).Of("id-beta")) == 0 {
			t.Error("beta has handed its blocks over too early")
		}
		time.Sleep(3 * time.Minute)
		if left := all[0].blocksOf(div24).Of("id-beta"); len(left) > 0 {
			t.Errorf("beta still has %v", left)
		}
	})
}

func TestSecondHostLeavesAddressOfStoppedContainerAfterHandover(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		m := newMemoryCluster()
		all := []*testHost{newHost(t, "alpha", m), newHost(t, "beta", m)}
		expect(t, all, `
			alpha: pool local 10.44.0.0/16 space=blue -> BLUE
			alpha: addr BLUE for db -> 10.44.0.1/16
			alpha: free BLUE 10.44.0.1 -> ok
			alpha: unpool BLUE -> ok
			alpha: pool local 10.44.0.0/16 space=blue -> BLUE`)
		for range 2 {
			if err := all[0].ShareSavedBindings(t.Context(), "", []netip.Prefix{netip.MustParsePrefix("10.44.0.0/16")}); err != nil {
				t.Fatal(err)
			}
		}
		expect(t, all, `
			beta: pool local 10.44.0.0/16 space=blue -> BLUE
			beta: addr BLUE for other -> 10.44.0.2/16
			alpha: addr BLUE for db -> 10.44.0.1/16
			alpha: unpool BLUE -> ok
			beta: unpool BLUE -> ok`)
		nothingLeft(t, all)
	})
}
