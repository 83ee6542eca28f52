package ipam

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/weftnet/weft/ipam/internal/etcdclaims"
)

// A pool is released before the failed release of one of its addresses is retried. No record of that release stays on
// disk.
func TestPendingReleaseEndsWithPool(t *testing.T) {
	t.Parallel()
	s := &faultyCluster{cluster: newMemoryCluster(), at: -1}
	all := []*testHost{newHost(t, "alpha", s)}
	expect(t, all, `
		alpha: pool local 10.44.0.0/16 space=blue -> BLUE
		alpha: addr BLUE -> 10.44.0.1/16`)
	all[0].stop() // stop the loops, so that the host retries nothing
	all[0].stop = func() {}
	s.failNext("fail")
	expect(t, all, `
		alpha: free BLUE 10.44.0.1 -> error: …
		alpha: unpool BLUE -> ok`)
	nothingLeft(t, all)
}

// beforeDelete is a disk that runs a function before it deletes a record.
type beforeDelete struct {
	recordStore
	do func(key string)
}

func (s beforeDelete) Delete(ctx context.Context, key string) error {
	s.do(key)
	return s.recordStore.Delete(ctx, key)
}

// The plugin starts with two pending releases that had already reached etcd. While it handles the first, a container
// gets the second address. That address stays claimed.
func TestPendingReleaseSparesReassignedAddress(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const claimKeys = "space/blue/addr/10.44.0.0/16/"
		h := newHost(t, "alpha", newMemoryCluster())
		h.do("pool local 10.44.0.0/16 space=blue")
		for _, a := range []string{"10.44.0.8", "10.44.0.9"} {
			must(t, h.bolt.Set(t.Context(), "ipam/release/"+claimKeys+a, nil))
		}
		var began atomic.Bool
		assigned := make(chan string, 1)
		assignOther := func(key string) {
			if !began.CompareAndSwap(false, true) {
				return
			}
			other := "10.44.0.8"
			if strings.HasSuffix(key, other) {
				other = "10.44.0.9"
			}
			assigned <- h.do("addr " + blue16 + " " + other)
		}
		h.wrap = func(r recordStore) recordStore { return beforeDelete{r, assignOther} }
		h.restart()
		a := strings.TrimSuffix(<-assigned, "/16")
		synctest.Wait()
		r, err := h.shared.Get(t.Context(), claimKeys+a)
		if err != nil || etcdclaims.Decode(r).Name != "alpha" {
			t.Errorf("a container has %s, and its claim is %s, %v", a, r.Value, err)
		}
	})
}
