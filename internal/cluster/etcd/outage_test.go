package etcd

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/internal/store/etcdtest"
	"github.com/weftnet/weft/internal/testutil/tiertest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// shortGrace is the lowest value of GRACE.
const shortGrace = time.Second

// hostsWithShortGrace returns hosts that all have network 7 and know each other.
func hostsWithShortGrace(t *testing.T, c *etcdtest.Cluster, n int) (hosts []*etcdHost) {
	t.Helper()
	for i := range n {
		h := newEtcdHost(t, c.Endpoints, i+1, shortGrace)
		h.set(7, 2)
		h.run(t)
		hosts = append(hosts, h)
	}
	awaitEachOther(t, hosts)
	return hosts
}

// restart replaces the host's process by one that has its saved advertisements.
func (h *etcdHost) restart(t *testing.T, endpoints string) {
	t.Helper()
	h.stop(t)
	saved := h.table.Reports()
	h.table = cluster.NewTable(h.id, h.table.Grace)
	h.set(7, 2)
	for _, k := range saved {
		if k.Advertisement.Host == h.id {
			continue
		}
		if err := h.table.Restore(k); err != nil {
			t.Fatal(err)
		}
	}
	h.open(t, endpoints)
	h.run(t)
}

// wantNoRemoval watches for a while that each of the watchers forwards to all other hosts.
func wantNoRemoval(t *testing.T, period time.Duration, watchers, all []*etcdHost) {
	t.Helper()
	for start := time.Now(); time.Since(start) < period; time.Sleep(20 * time.Millisecond) {
		for _, h := range watchers {
			for _, other := range all {
				if other != h && !h.table.View(7).Forwards[other.mac(1)].IsValid() {
					t.Fatalf("%s has removed %s", h.id, other.id)
				}
			}
		}
	}
}

func TestRestartedHostRemovesNobodyWhileEtcdIsDown(t *testing.T) {
	tiertest.OnlyAll(t, "outlasts the wait after an outage of etcd")
	t.Parallel()
	c := etcdtest.Start(t, etcdtest.Config{})
	hosts := hostsWithShortGrace(t, c, 2)
	c.StopAll()
	hosts[0].restart(t, c.Endpoints)
	wantNoRemoval(t, returnTime+3*shortGrace, hosts, hosts)
	c.StartAll()
	awaitEachOther(t, hosts)
}

// A full etcd renews leases but grants none, so a host whose plugin restarts looks like a dead one.
func TestNoHostIsRemovedWhileEtcdIsFull(t *testing.T) {
	tiertest.OnlyAll(t, "outlasts a lease of etcd, and the wait after an outage")
	t.Parallel()
	c := etcdtest.Start(t, etcdtest.Config{Quota: 4 << 20})
	hosts := hostsWithShortGrace(t, c, 3)
	healthy, restarted, dead := hosts[0], hosts[1], hosts[2]
	c.Fill()
	restarted.restart(t, c.Endpoints)
	dead.stop(t)
	waittest.Until(t, "the restarted host's lease expires", func() bool {
		_, err := healthy.store.Get(t.Context(), aliveKeys+restarted.id)
		return errors.Is(err, store.ErrNotFound)
	})
	wantNoRemoval(t, returnTime+3*shortGrace, hosts[:2], hosts)
	for _, h := range hosts[:2] {
		waittest.Until(t, h.id+" reports the alarm", func() bool {
			failure := h.table.Deafness()
			return failure.FullAt > 0 && strings.Contains(failure.Error, "NOSPACE")
		})
	}

	// A network that is created now leads to the restarted host too.
	healthy.leaveVNI7()
	healthy.set(7, 2)
	waittest.Until(t, "the new network has all hosts", func() bool { return healthy.sees(7, hosts...) })

	c.Free()
	wantNoRemoval(t, 3*shortGrace, hosts[:2], hosts[:2])
	for _, h := range hosts[:2] {
		waittest.Until(t, h.id+" removes only the dead host", func() bool { return h.sees(7, healthy, restarted) })
		waittest.Until(t, h.id+" reports no failure", func() bool { return h.table.Deafness() == cluster.Deafness{} })
	}
}
