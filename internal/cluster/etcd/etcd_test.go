package etcd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/sirupsen/logrus"
	logtest "github.com/sirupsen/logrus/hooks/test"

	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/internal/store/etcdtest"
	"github.com/weftnet/weft/internal/testutil/tiertest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// etcdHost is a host with its table and, while it runs, its transport.
type etcdHost struct {
	n         int
	id        string
	table     *cluster.Table
	transport *Etcd
	store     *store.Etcd
	cancel    context.CancelFunc
	done      chan error
}

func newEtcdHost(t *testing.T, endpoints string, n int, grace time.Duration) *etcdHost {
	t.Helper()
	h := &etcdHost{n: n, id: fmt.Sprintf("id-%d", n)}
	h.table = cluster.NewTable(h.id, grace)
	h.open(t, endpoints)
	return h
}

func (h *etcdHost) open(t *testing.T, endpoints string) {
	t.Helper()
	log := logrus.New()
	log.SetOutput(waittest.Output(t))
	var err error
	if h.store, err = store.OpenEtcd(store.EtcdConfig{Endpoints: endpoints, Log: log.WithField("on", h.id)}); err != nil {
		t.Fatal(err)
	}
	opened := h.store // h.store is replaced if the host opens the store again
	t.Cleanup(func() { _ = opened.Close() })
	h.transport = New(Config{Store: h.store, Table: h.table, Name: "name-" + h.id, Log: log.WithField("on", h.id)})
}

func (h *etcdHost) run(t *testing.T) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	h.cancel, h.done = cancel, make(chan error, 1)
	go func(e *Etcd, done chan error) { done <- e.Run(ctx) }(h.transport, h.done)
	t.Cleanup(func() { h.stop(t) })
}

// stop simulates a killed plugin: its lease is left to expire.
func (h *etcdHost) stop(t *testing.T) {
	t.Helper()
	if h.cancel == nil {
		return
	}
	h.cancel()
	h.cancel = nil
	if err := <-h.done; err != nil {
		t.Errorf("run: %v", err)
	}
}

// set gives the host a network with endpoints 1 to count.
func (h *etcdHost) set(vni uint32, count int) {
	p := cluster.Advertisement{
		Name: "name-" + h.id, VNI: vni, VTEP: netip.AddrFrom4([4]byte{192, 0, 2, byte(h.n)}), Port: 4789, MTU: 1450,
		Subnets: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/16")},
	}
	for i := 1; i <= count; i++ {
		p.Endpoints = append(p.Endpoints, cluster.Endpoint{MAC: h.mac(i), Addrs: []netip.Addr{h.addr(i)}, Timestamp: uint64(i)})
	}
	h.table.Set(p)
}

func (h *etcdHost) leaveVNI7() {
	h.table.Set(cluster.Advertisement{Name: "name-" + h.id, VNI: 7, Gone: true})
}

func (h *etcdHost) mac(i int) datapath.MAC {
	return datapath.MAC{2, 0, 0, byte(h.n), byte(i >> 8), byte(i)}
}
func (h *etcdHost) addr(i int) netip.Addr {
	return netip.AddrFrom4([4]byte{10, 0, byte(h.n), byte(i)})
}

// sees reports whether the host has exactly the advertisements of the given hosts for a network.
func (h *etcdHost) sees(vni uint32, others ...*etcdHost) bool {
	var want, got []cluster.Advertisement
	for _, o := range others {
		if i := slices.IndexFunc(o.table.Own(), func(p cluster.Advertisement) bool { return p.VNI == vni && !p.Gone }); i >= 0 && o != h {
			want = append(want, o.table.Own()[i])
		}
	}
	for _, k := range h.table.Reports() {
		if k.Advertisement.Host != h.id && k.Advertisement.VNI == vni && !k.Advertisement.Gone {
			got = append(got, k.Advertisement)
		}
	}
	slices.SortFunc(want, func(a, b cluster.Advertisement) int { return strings.Compare(a.Host, b.Host) })
	return cmp.Equal(want, got, cmpopts.EquateEmpty(), cmpopts.IgnoreFields(cluster.Advertisement{}, "Version"),
		cmpopts.EquateComparable(netip.Addr{}, netip.AddrPort{}, netip.Prefix{}))
}

// unreachable reports whether the host considers the other one unreachable; ok is false if it does not know that host.
func (h *etcdHost) unreachable(o *etcdHost) (unreachable, ok bool) {
	for _, p := range h.table.Peers() {
		if p.ID == o.id {
			return !p.Unreachable.IsZero(), true
		}
	}
	return false, false
}

// etcdHosts returns hosts that all have network 7 and know each other.
func etcdHosts(t *testing.T, c *etcdtest.Cluster, n int) []*etcdHost {
	t.Helper()
	var hosts []*etcdHost
	for i := range n {
		h := newEtcdHost(t, c.Endpoints, i+1, time.Minute)
		h.set(7, 2)
		h.run(t)
		hosts = append(hosts, h)
	}
	awaitEachOther(t, hosts)
	return hosts
}

// awaitEachOther waits until every host sees the others as reachable and has their advertisements of network 7.
func awaitEachOther(t *testing.T, hosts []*etcdHost) {
	t.Helper()
	for _, h := range hosts {
		waittest.Until(t, h.id+" sees the others", func() bool {
			for _, o := range hosts {
				if s, ok := h.unreachable(o); o != h && (s || !ok) {
					return false
				}
			}
			return h.sees(7, hosts...)
		})
	}
}

func TestEtcdDeliversAdvertisementsToAllHosts(t *testing.T) {
	t.Parallel()
	hosts := etcdHosts(t, etcdtest.Start(t, etcdtest.Config{}), 5)
	a, b, last := hosts[0], hosts[1], hosts[4]

	// Only hosts with a network keep its advertisements, but a host that creates it gets them at once.
	for _, h := range hosts[:3] {
		h.set(8, 3)
	}
	waittest.Until(t, "network 8", func() bool { return a.sees(8, hosts...) && b.sees(8, hosts...) })
	if !last.sees(8) {
		t.Error("a host has advertisements of a network that it does not have")
	}
	advertisements, err := last.transport.Ask(t.Context(), 8)
	if err != nil || len(advertisements) != 3 {
		t.Errorf("asked for network 8: %d advertisements, error %v", len(advertisements), err)
	}
	last.set(8, 1)
	waittest.Until(t, "new network", func() bool { return last.sees(8, hosts...) })

	for i := 3; i <= tiertest.Size(t, 202, 22); i++ {
		a.set(7, i)
		waittest.Until(t, "new endpoint", func() bool {
			_, ok := b.table.View(7).Forwards[a.mac(i)]
			return ok
		})
	}

	// Two hosts assign the same address.
	p := b.table.Own()[0]
	p.Endpoints = append(slices.Clone(p.Endpoints), cluster.Endpoint{MAC: b.mac(99), Addrs: []netip.Addr{a.addr(1)}, Timestamp: a.table.Timestamp()})
	b.table.Set(p)
	for _, h := range hosts {
		waittest.Until(t, "conflict on "+h.id, func() bool { return len(h.table.View(7).Conflicts) == 1 })
		if got := h.table.View(7).Neighbors[a.addr(1)]; h != b && got != b.mac(99) {
			t.Errorf("on %s the address is at %s, not with the later timestamp", h.id, got)
		}
	}

	for _, h := range hosts[1:] {
		h.leaveVNI7()
		waittest.Until(t, "withdrawal", func() bool { p, _ := a.table.Advertisement(h.id, 7); return p.Gone })
	}
	b.set(7, 1) // host b joins the network again
	waittest.Until(t, "return", func() bool { return a.sees(7, a, b) })
	list, err := a.store.List(t.Context(), advertisementKeys+"7/")
	if err != nil || len(list) != 2 {
		t.Errorf("%d advertisements of network 7 in the store, error %v", len(list), err)
	}
}

// A stopped host becomes unreachable and then expires on every host. It reappears only when it runs again.
func TestEtcdExpiresStoppedHostUntilItReturns(t *testing.T) {
	tiertest.OnlyAll(t, "outlasts two leases of etcd")
	t.Parallel()
	c := etcdtest.Start(t, etcdtest.Config{})
	const grace = time.Hour
	var skipped atomic.Int64 // the test moves the clocks of all hosts
	start := func(n, endpoints int) *etcdHost {
		h := newEtcdHost(t, c.Endpoints, n, grace)
		h.table.Now = func() time.Time { return time.Now().Add(time.Duration(skipped.Load())) }
		h.set(7, endpoints)
		h.run(t)
		return h
	}
	hosts := []*etcdHost{start(1, 2), start(2, 2), start(3, 2)}
	awaitEachOther(t, hosts)
	a, b, gone := hosts[0], hosts[1], hosts[2]
	gone.stop(t)
	waittest.Until(t, "unreachable", func() bool { s, _ := a.unreachable(gone); return s })
	if !a.sees(7, hosts...) {
		t.Error("what leads to an unreachable host is gone at once")
	}
	noted := func() error {
		_, err := a.store.Get(t.Context(), unreachableKeys+gone.id)
		return err
	}
	waittest.For(t, "note that it is unreachable", noted)
	gone.run(t)
	waittest.Until(t, "return", func() bool { s, ok := a.unreachable(gone); return ok && !s && a.sees(7, hosts...) })
	waittest.Until(t, "note that it is unreachable deleted", func() bool { return errors.Is(noted(), store.ErrNotFound) })

	gone.stop(t)
	for _, h := range []*etcdHost{a, b} {
		waittest.Until(t, "unreachable on "+h.id, func() bool { s, _ := h.unreachable(gone); return s })
	}
	waittest.For(t, "note that it is unreachable again", noted)
	// A plugin that starts halfway through the grace time does not restart it.
	skipped.Add(int64(grace / 2))
	late := start(4, 1)
	waittest.Until(t, "advertisements", func() bool { return late.sees(7, hosts...) })
	skipped.Add(int64(grace / 2))
	waittest.Until(t, "removed by the late host", func() bool { return late.sees(7, a, b) })
	waittest.Until(t, "removed by the others", func() bool { return a.sees(7, a, b, late) && b.sees(7, a, b, late) })
	// A plugin that starts after the grace time never learns of the host.
	later := start(5, 1)
	waittest.Until(t, "advertisements", func() bool { return later.sees(7, a, b, late) })
	time.Sleep(2 * time.Second) // wait for two rounds of retries, which must not bring the expired host back
	if !later.sees(7, a, b, late) {
		t.Error("a dead host comes back on one that starts")
	}
	if advertisements, err := later.transport.Ask(t.Context(), 7); err != nil || len(advertisements) != 3 {
		t.Errorf("asked for network 7: %d advertisements, error %v", len(advertisements), err)
	}
	// The removed host returns.
	gone.run(t)
	all := append(slices.Clone(hosts), late, later)
	for _, h := range all {
		waittest.Until(t, "all on "+h.id, func() bool { return h.sees(7, all...) })
	}
}

// An outage of the store makes no host unreachable, and changes during the outage are delivered afterwards.
func TestEtcdOutageMakesNoHostUnreachable(t *testing.T) {
	tiertest.OnlyAll(t, "outlasts two leases of etcd")
	t.Parallel()
	c := etcdtest.Start(t, etcdtest.Config{Members: 3})
	hosts := etcdHosts(t, c, 3)
	unreachable := func() (n int) {
		for _, h := range hosts {
			for _, o := range hosts {
				if s, _ := h.unreachable(o); s {
					n++
				}
			}
		}
		return n
	}
	c.StopAll()
	hosts[0].set(7, 5)
	hosts[1].set(9, 1)
	hosts[2].set(9, 1)
	hosts[2].leaveVNI7()
	// allStayReachable watches the hosts for longer than a lease lasts.
	allStayReachable := func(when string) {
		for range 160 {
			if n := unreachable(); n > 0 {
				t.Fatalf("%d hosts are taken for unreachable %s", n, when)
			}
			time.Sleep(50 * time.Millisecond)
		}
	}
	allStayReachable("during the outage")
	c.StartAll()
	start := time.Now()
	most := 0
	waittest.Until(t, "all is told", func() bool {
		most = max(most, unreachable())
		return hosts[1].sees(7, hosts...) && hosts[0].sees(7, hosts...) && hosts[1].sees(9, hosts...) && hosts[2].sees(9, hosts...)
	})
	t.Logf("all is told %v after the start", time.Since(start))
	allStayReachable("after the return")
	if most > 0 {
		t.Errorf("%d hosts are taken for unreachable at the return", most)
	}
}

// The etcd leader, which is the only etcd member that one host uses, is killed. When it returns, etcd has compacted the
// changes that the host missed.
func TestEtcdCutOffHostCatchesUpAfterCompaction(t *testing.T) {
	tiertest.OnlyAll(t, "waits for an election and a lease of etcd")
	t.Parallel()
	c := etcdtest.Start(t, etcdtest.Config{Members: 3})
	members := strings.Split(strings.TrimPrefix(c.Endpoints, "etcd://"), ",")
	leader := c.Leader()
	hosts := etcdHosts(t, c, 3)
	cut := newEtcdHost(t, "etcd://"+members[leader], 4, time.Minute)
	cut.set(7, 1)
	cut.run(t)
	hosts = append(hosts, cut)
	waittest.Until(t, "advertisements", func() bool { return cut.sees(7, hosts...) && hosts[0].sees(7, hosts...) })
	c.Kill(leader)
	hosts[0].set(7, 9)
	hosts[1].leaveVNI7()
	start := time.Now()
	waittest.Until(t, "changes without the leader", func() bool { return hosts[2].sees(7, hosts...) })
	t.Logf("changes known %v after the leader was killed", time.Since(start))
	waittest.Until(t, "the host that is cut off is unreachable", func() bool { s, _ := hosts[2].unreachable(cut); return s })
	c.Compact()
	cut.set(7, 3)
	c.Start(leader)
	c.Wait()
	start = time.Now()
	for _, h := range []*etcdHost{hosts[0], hosts[2], cut} {
		waittest.Until(t, "all on "+h.id, func() bool { s, _ := h.unreachable(cut); return !s && h.sees(7, hosts...) })
	}
	t.Logf("all know all %v after its return", time.Since(start))
}

// An advertisement that was rejected for clock skew or a full table is accepted once the cause is gone, without being
// written again.
func TestEtcdRetriesRejectedAdvertisements(t *testing.T) {
	now := time.Date(2026, 11, 1, 0, 0, 0, 0, time.UTC)
	table := cluster.NewTable("a", testGrace)
	table.Now = func() time.Time { return now }
	table.Set(advertise(0, 1))
	log, logs := logtest.NewNullLogger()
	e := New(Config{Table: table, Log: log})
	record := func(p cluster.Advertisement, rev uint64) store.Record {
		value, err := json.Marshal(p)
		if err != nil {
			t.Fatal(err)
		}
		return store.Record{Key: keyOf(p), Value: value, Rev: rev}
	}
	right := now.Add(2 * time.Hour)
	ahead := later(advertise(1, 1, cluster.Endpoint{MAC: mac(1), Addrs: []netip.Addr{addr(1)}, Timestamp: uint64(right.UnixNano())}), uint64(right.UnixNano()))
	gone := later(advertise(2, 1), uint64(right.UnixNano()))
	e.snapshot([]store.Record{{Key: aliveKeys + "b", Rev: 1}, {Key: aliveKeys + "c", Rev: 1}, record(ahead, 2), record(gone, 3)})
	for range 3 {
		e.retryRefused()
	}
	if got := table.View(1); len(got.VTEPs) != 0 || len(logs.AllEntries()) != 2 {
		t.Fatalf("takes over %v, logs %d lines", got.VTEPs, len(logs.AllEntries()))
	}
	e.event(store.Event{Key: keyOf(gone), Rev: 4, Deleted: true})
	now = right
	e.retryRefused()
	if got := table.View(1); !slices.Equal(got.VTEPs, []netip.Addr{vtep(1)}) || got.Forwards[mac(1)] != vtep(1) {
		t.Fatalf("after the clock was set: %v", got)
	}

	// A clock that was also ahead is set back, and its host continues from the new time.
	now = right.Add(-24 * time.Hour)
	e.event(store.Event{Record: record(later(advertise(1, 1, cluster.Endpoint{MAC: mac(2), Timestamp: 5}), uint64(now.UnixNano())), 5)})
	if got := table.View(1); got.Forwards[mac(2)] != vtep(1) {
		t.Fatalf("after the clock was put back: %v", got)
	}

	// An advertisement that a full table rejected is accepted when the table has room again.
	for i := range cluster.MostHosts {
		table.Heard(fmt.Sprintf("other-%d", i), "")
	}
	e.event(store.Event{Record: record(later(advertise(3, 1), 6), 6)})
	if got := table.View(1); slices.Contains(got.VTEPs, vtep(3)) {
		t.Fatal("there is no bound")
	}
	for i := range cluster.MostHosts {
		table.Unreachable(fmt.Sprintf("other-%d", i))
	}
	now = now.Add(testGrace)
	e.since["d"] = now
	table.Expire()
	e.retryRefused()
	if got := table.View(1); !slices.Contains(got.VTEPs, vtep(3)) {
		t.Fatalf("is not taken over when there is room: %v", got.VTEPs)
	}
}

func TestEtcdHostWithLostStateWithdrawsOldRecords(t *testing.T) {
	t.Parallel()
	c := etcdtest.Start(t, etcdtest.Config{})
	hosts := etcdHosts(t, c, 2)
	a, b := hosts[0], hosts[1]
	b.set(8, 1)
	a.set(8, 1)
	waittest.Until(t, "network 8", func() bool { return a.sees(8, a, b) })
	b.stop(t)
	before := b.table.Own()
	b.table = cluster.NewTable(b.id, time.Minute)
	b.open(t, c.Endpoints)
	b.set(7, 1) // the host still knows one endpoint, with its old timestamp
	b.run(t)
	waittest.Until(t, "what is left", func() bool { return a.sees(8) && a.sees(7, b) })
	for _, p := range b.table.Own() {
		for _, old := range before {
			if p.VNI == old.VNI && p.Version <= old.Version {
				t.Errorf("network %d has version %d after %d", p.VNI, p.Version, old.Version)
			}
		}
	}
	// An operator deletes all records in the store.
	list, err := a.store.List(t.Context(), keys)
	for _, r := range list {
		err = errors.Join(err, a.store.Delete(t.Context(), r.Key))
	}
	if err != nil {
		t.Fatal(err)
	}
	waittest.Until(t, "all is back", func() bool {
		list, err := a.store.List(t.Context(), keys)
		sa, _ := b.unreachable(a)
		sb, _ := a.unreachable(b)
		return err == nil && len(list) == 5 && !sa && !sb && a.sees(7, b) && b.sees(7, a)
	})
}
