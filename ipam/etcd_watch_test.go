package ipam

import (
	"context"
	"net/netip"
	"testing"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/internal/etcdclaims"
	"github.com/weftnet/weft/ipam/space"
)

// hostWithoutWatch returns a host with the pool BLUE, which gets only the listings and events that the test gives it.
func hostWithoutWatch(t *testing.T, etcd cluster) *testHost {
	t.Helper()
	alpha := newHost(t, "alpha", etcd)
	alpha.stop()
	alpha.stop = func() {}
	expect(t, []*testHost{alpha}, `alpha: pool local 10.44.0.0/16 space=blue -> BLUE`)
	return alpha
}

// listing returns the records with which a watch would begin now.
func (h *testHost) listing() []store.Record {
	h.tb.Helper()
	list, err := h.shared.List(h.tb.Context(), etcdclaims.Keys)
	if err != nil {
		h.tb.Fatal(err)
	}
	return list
}

func TestNameKeepsAddressIfOutdatedListingArrivesDuringRelease(t *testing.T) {
	alpha := hostWithoutWatch(t, newMemoryCluster())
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
	alpha := hostWithoutWatch(t, newMemoryCluster())
	all := []*testHost{alpha}
	expect(t, all, `alpha: addr BLUE for web -> 10.44.0.1/16`)
	beforeRelease := alpha.listing()
	expect(t, all, `alpha: free BLUE 10.44.0.1 -> ok`)

	alpha.snapshot(t.Context(), beforeRelease)
	expect(t, all, `alpha: reserve blue 10.44.0.1 mail -> address 10.44.0.1 of pool 10.44.0.0/16 is reserved for mail`)
}

// An etcd cluster that is created anew begins with low revisions, which look older than the release.
func TestReleaseHidesNoClaimOfRecreatedCluster(t *testing.T) {
	alpha := hostWithoutWatch(t, newMemoryCluster())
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

// clusterWithWriteHook calls beforePut before each write, unless it is nil.
type clusterWithWriteHook struct {
	cluster
	beforePut func()
}

func (c *clusterWithWriteHook) Put(ctx context.Context, r store.Record) (store.Record, error) {
	if c.beforePut != nil {
		c.beforePut()
	}
	return c.cluster.Put(ctx, r)
}

func TestRefusalNamesHolderIfOutdatedListingArrivesDuringRequest(t *testing.T) {
	etcd := newMemoryCluster()
	hooked := &clusterWithWriteHook{cluster: etcd}
	alpha := hostWithoutWatch(t, hooked)
	all := []*testHost{alpha, newHost(t, "beta", etcd)}
	beforeClaim := alpha.listing()
	expect(t, all, `
		beta: pool local 10.44.0.0/16 space=blue -> BLUE
		beta: addr BLUE -> 10.44.0.1/16
		alpha: addr BLUE 10.44.0.1 -> error: …is held by host beta…`)

	hooked.beforePut = func() { alpha.snapshot(t.Context(), beforeClaim) }
	expect(t, all, `alpha: addr BLUE 10.44.0.1 -> error: …is held by host beta…`)
}
