package ipam

import (
	"context"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/space"
)

// away is a cluster store that does not answer.
type away struct {
	cluster
	asked chan struct{}
}

func (a away) List(ctx context.Context, _ string) ([]store.Record, error) {
	a.asked <- struct{}{}
	<-ctx.Done()
	return nil, ctx.Err()
}

func (a away) Follow(ctx context.Context, _ string, _ func([]store.Record), _ func(store.Event)) error {
	<-ctx.Done()
	return ctx.Err()
}

// TestPlaces: local networks wait neither for a cluster that does not answer nor for a DHCP server.
func TestPlaces(t *testing.T) {
	own := func(t *testing.T, h *house) {
		t.Helper()
		made := make(chan string, 1)
		go func() { made <- h.do("pool local 10.1.0.0/24") }()
		select {
		case got := <-made:
			if got != "weft-local,10.1.0.0/24" {
				t.Error(got)
			}
		case <-time.After(2 * time.Second):
			t.Error("a pool of this host waits")
		}
	}
	t.Run("cluster", func(t *testing.T) {
		t.Parallel()
		s := away{asked: make(chan struct{})}
		h := newHost(t, "alpha", s)
		done := make(chan string)
		go func() { done <- h.do("pool local 10.44.0.0/16 space=blue") }()
		<-s.asked
		own(t, h)
		if got := <-done; !matches(got, "error: …blue…deadline…") {
			t.Error(got)
		}
	})
	t.Run("server", func(t *testing.T) {
		t.Parallel()
		l := newLeasing(t, nil)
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
		own(t, l.house)
		close(answer)
		if got := <-done; got != "ok" {
			t.Error(got)
		}
	})
}

// patient is a disk that reports writes without a deadline.
type patient struct {
	records
	tb testing.TB
}

func (p patient) Write(ctx context.Context, b store.Batch) (uint64, error) {
	if _, ok := ctx.Deadline(); !ok {
		p.tb.Errorf("a write without an end: %v", b)
	}
	return p.records.Write(ctx, b)
}

// TestLoopsEnd: a disk that hangs does not stop the work for other pools and leases.
func TestLoopsEnd(t *testing.T) {
	l := newLeasing(t, nil)
	own := l.do("pool local 10.1.0.0/24")
	has := l.inhabited(leasedSubnet, "10.1.0.0/24")
	has[strings.TrimSuffix(l.addressFor(leasedPool, "", ""), "/24")] = true
	l.do("addr " + own)
	l.f.records = patient{l.f.records, t}
	l.clock = l.clock.Add(31 * time.Minute)
	l.run()
	l.releaseOverdue(t.Context())
	l.releaseOverdue(t.Context())
	if n := l.pool(space.Pool{Space: space.Local, Prefix: netip.MustParsePrefix("10.1.0.0/24")}).Len(); n != 0 || l.server.asked != 1 {
		t.Errorf("%d addresses without an endpoint, %d leases extended", n, l.server.asked)
	}
}
