package ipam

import (
	"context"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/space"
)

// unreachableCluster is a cluster store that never responds.
type unreachableCluster struct {
	cluster
	asked chan struct{}
}

func (a unreachableCluster) List(ctx context.Context, _ string) ([]store.Record, error) {
	a.asked <- struct{}{}
	<-ctx.Done()
	return nil, ctx.Err()
}

func (a unreachableCluster) Follow(ctx context.Context, _ string, _ func([]store.Record), _ func(store.Event)) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestLocalPoolsDoNotWaitForEtcdOrDHCP(t *testing.T) {
	own := func(t *testing.T, h *testHost) {
		t.Helper()
		start := time.Now()
		if got := h.do("pool local 10.1.0.0/24"); got != "weft-local,10.1.0.0/24" {
			t.Error(got)
		}
		if d := time.Since(start); d != 0 {
			t.Errorf("a pool of this host waits for %v", d)
		}
	}
	t.Run("cluster", func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) {
			s := unreachableCluster{asked: make(chan struct{})}
			h := newLimitedHost(t, "alpha", s, 0)
			done := make(chan string)
			go func() { done <- h.do("pool local 10.44.0.0/16 space=blue") }()
			<-s.asked
			own(t, h)
			if got := <-done; !matches(got, "error: …blue…deadline…") {
				t.Error(got)
			}
		})
	})
	t.Run("server", func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) {
			l := newDHCPHost(t, nil)
			l.addressFor(leasedPool, "", "")
			asked, answer := make(chan struct{}), make(chan struct{})
			l.server.step = func(do func() error) error {
				close(asked)
				<-answer
				return do()
			}
			done := make(chan string)
			go func() { done <- l.do("unpool " + leasedPool) }()
			<-asked
			own(t, l.testHost)
			close(answer)
			if got := <-done; got != "ok" {
				t.Error(got)
			}
		})
	})
}

// hanging is a cluster's store whose calls, once it hangs, end only with their context.
type hanging struct {
	cluster
	hangs atomic.Bool
}

func (s *hanging) wait(ctx context.Context) context.Context {
	if s.hangs.Load() {
		<-ctx.Done()
	}
	return ctx
}

func (s *hanging) List(ctx context.Context, prefix string) ([]store.Record, error) {
	return s.cluster.List(s.wait(ctx), prefix)
}

func (s *hanging) Get(ctx context.Context, key string) (store.Record, error) {
	return s.cluster.Get(s.wait(ctx), key)
}

func (s *hanging) Put(ctx context.Context, r store.Record) (store.Record, error) {
	return s.cluster.Put(s.wait(ctx), r)
}

func (s *hanging) Remove(ctx context.Context, r store.Record) error {
	return s.cluster.Remove(s.wait(ctx), r)
}

// While etcd hangs, every request fails before the engine gives up after 10 s, even after a restart.
func TestRequestsFailBeforeEngineTimeoutIfEtcdHangs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := &hanging{cluster: newMemoryCluster()}
		h := newLimitedHost(t, "alpha", s, 0)
		expect(t, []*testHost{h}, `
			alpha: pool local 10.44.0.0/16 space=blue -> BLUE
			alpha: addr BLUE -> 10.44.0.1/16
			alpha: addr BLUE -> 10.44.0.2/16`)
		s.hangs.Store(true)
		for _, line := range []string{
			"addr BLUE", "addr BLUE 10.44.0.77", "free BLUE 10.44.0.1", "restart", "free BLUE 10.44.0.2", "addr BLUE", "unpool BLUE",
		} {
			start := time.Now()
			expect(t, []*testHost{h}, "alpha: "+line+" -> error: …deadline exceeded…")
			if d := time.Since(start); d > 9500*time.Millisecond {
				t.Errorf("%s: took %v", line, d)
			}
		}
	})
}

// deadlineChecker is a disk that fails the test if a write has no deadline.
type deadlineChecker struct {
	recordStore
	tb testing.TB
}

func (p deadlineChecker) Write(ctx context.Context, b store.Batch) (uint64, error) {
	if _, ok := ctx.Deadline(); !ok {
		p.tb.Errorf("a write without an end: %v", b)
	}
	return p.recordStore.Write(ctx, b)
}

// With a deadline on each write, a disk that hangs cannot stop the loops' work for other pools and leases.
func TestBackgroundWritesHaveDeadlines(t *testing.T) {
	l := newDHCPHost(t, nil)
	own := l.do("pool local 10.1.0.0/24")
	has := l.withEndpoints(leasedSubnet, "10.1.0.0/24")
	has[strings.TrimSuffix(l.addressFor(leasedPool, "", ""), "/24")] = true
	l.do("addr " + own)
	l.f.recordStore = deadlineChecker{l.f.recordStore, t}
	l.clock = l.clock.Add(31 * time.Minute)
	l.run()
	l.releaseOverdue(t.Context())
	l.releaseOverdue(t.Context())
	if n := l.pool(space.Pool{Space: space.Local, Prefix: netip.MustParsePrefix("10.1.0.0/24")}).Len(); n != 0 || l.server.asked != 1 {
		t.Errorf("%d addresses without an endpoint, %d leases extended", n, l.server.asked)
	}
}
