package ipam

import (
	"net/netip"
	"testing"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/claims"
	"github.com/weftnet/weft/ipam/space"
)

// hostWithoutWatch returns a host with the pool BLUE, which gets only the listings and events that the test gives it.
func hostWithoutWatch(t *testing.T) *testHost {
	t.Helper()
	alpha := newHost(t, "alpha", newMemoryCluster())
	alpha.stop()
	alpha.stop = func() {}
	expect(t, []*testHost{alpha}, `alpha: pool local 10.44.0.0/16 space=blue -> BLUE`)
	return alpha
}

// listing returns the records with which a watch would begin now.
func (h *testHost) listing() []store.Record {
	h.tb.Helper()
	list, err := h.shared.List(h.tb.Context(), claims.Keys)
	if err != nil {
		h.tb.Fatal(err)
	}
	return list
}

func TestNameKeepsAddressIfOutdatedListingArrivesDuringRelease(t *testing.T) {
	alpha := hostWithoutWatch(t)
	all := []*testHost{alpha}
	beforeClaim := alpha.listing()
	expect(t, all, `alpha: addr BLUE for web -> 10.44.0.1/16`)

	p := alpha.poolsWhere(space.Pool.Shared)[0]
	a := netip.MustParseAddr("10.44.0.1")
	release, err := p.lockAddress(t.Context(), a, func() bool { return true })
	if err != nil {
		t.Fatal(err)
	}
	alpha.snapshot(t.Context(), beforeClaim)
	if err := alpha.free(t.Context(), p, a, release); err != nil {
		t.Fatal(err)
	}
	expect(t, all, `alpha: addr BLUE for web -> 10.44.0.1/16`)
}

func TestOwnClaimInOutdatedListingIsIgnoredAfterRelease(t *testing.T) {
	alpha := hostWithoutWatch(t)
	all := []*testHost{alpha}
	expect(t, all, `alpha: addr BLUE for web -> 10.44.0.1/16`)
	beforeRelease := alpha.listing()
	expect(t, all, `alpha: free BLUE 10.44.0.1 -> ok`)

	alpha.snapshot(t.Context(), beforeRelease)
	expect(t, all, `alpha: reserve blue 10.44.0.1 mail -> address 10.44.0.1 of pool 10.44.0.0/16 is reserved for mail`)
}

// An etcd cluster that is created anew begins with low revisions, which look older than the release.
func TestReleaseHidesNoClaimOfRecreatedCluster(t *testing.T) {
	alpha := hostWithoutWatch(t)
	all := []*testHost{alpha}
	expect(t, all, `
		alpha: addr BLUE -> 10.44.0.1/16
		alpha: free BLUE 10.44.0.1 -> ok`)
	for range 2 {
		alpha.snapshot(t.Context(), alpha.listing())
	}

	claim := store.Record{
		Key:   "space/blue/addr/10.44.0.0/16/10.44.0.1",
		Value: []byte(`{"Version":1,"Kind":"auto","Host":"id-beta","Name":"beta","Owner":"db"}`),
		Rev:   1,
	}
	alpha.event(store.Event{Record: claim})
	if got, want := alpha.names(), "db 10.44.0.1 beta"; got != want {
		t.Errorf("alpha knows %q, want %q", got, want)
	}
}
