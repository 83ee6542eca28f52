package etcd

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/sirupsen/logrus"
	logtest "github.com/sirupsen/logrus/hooks/test"

	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/store"
)

// fakeStore is an in-memory store that only the test writes.
type fakeStore struct {
	feed
	full    bool
	rev     uint64
	records map[string]store.Record
}

func (s *fakeStore) List(_ context.Context, prefix string) (list []store.Record, _ error) {
	for _, key := range slices.Sorted(maps.Keys(s.records)) {
		if strings.HasPrefix(key, prefix) {
			list = append(list, s.records[key])
		}
	}
	return list, nil
}

func (s *fakeStore) Put(_ context.Context, r store.Record) (store.Record, error) {
	if s.full {
		return r, errors.New("database space exceeded")
	}
	s.rev++
	r.Rev = s.rev
	s.records[r.Key] = r
	return r, nil
}

func (s *fakeStore) Delete(_ context.Context, key string) error {
	delete(s.records, key)
	return nil
}

func (s *fakeStore) CheckWritable(context.Context, string) error {
	if s.full {
		return &store.NoSpaceError{Revision: int64(s.rev)}
	}
	return nil
}

// putAdvertisement writes another host's advertisement to the store.
func (s *fakeStore) putAdvertisement(t *testing.T, p cluster.Advertisement) store.Event {
	t.Helper()
	value, err := json.Marshal(p)
	if err != nil {
		t.Fatal(err)
	}
	r, _ := s.Put(t.Context(), store.Record{Key: keyOf(p), Value: value})
	return store.Event{Record: r}
}

// newFakeStore returns a transport that has read its store, which holds host b with 100 networks. This host has network 1.
func newFakeStore(t *testing.T) (*Etcd, *fakeStore) {
	t.Helper()
	s := &fakeStore{records: map[string]store.Record{}}
	for vni := range uint32(100) {
		s.putAdvertisement(t, later(advertise(1, vni+1, cluster.Endpoint{MAC: mac(1), Addrs: []netip.Addr{addr(1)}}), 5))
	}
	_, _ = s.Put(t.Context(), store.Record{Key: aliveKeys + "b", Value: []byte("host-1")})
	table := cluster.NewTable("a", testGrace)
	table.Set(advertise(0, 1))
	log := logrus.New()
	log.SetOutput(io.Discard)
	e := New(Config{Store: s, Table: table, Log: log})
	list, _ := s.List(t.Context(), keys)
	e.snapshot(list)
	return e, s
}

// changed does what Run does after a local change.
func (e *Etcd) changed(t *testing.T) {
	t.Helper()
	e.refreshNetworks()
	if err := e.sync(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// A host keeps remote advertisements only for its own networks, and only while it has them.
func TestEtcdCachesOnlyAdvertisementsOfOwnNetworks(t *testing.T) {
	e, s := newFakeStore(t)
	keeps := func(what string, advertisements int) {
		t.Helper()
		values := 0
		for key, r := range e.stored {
			if strings.HasPrefix(key, advertisementKeys) && strings.HasSuffix(key, "/b") && r.Value != nil {
				values++
			}
		}
		if len(e.advertisements) != advertisements || values != advertisements {
			t.Errorf("%s: keeps %d advertisements and %d values of 100, want %d", what, len(e.advertisements), values, advertisements)
		}
	}
	leads := func(what string, vni uint32, want bool) {
		t.Helper()
		if got := e.Table.View(vni).Forwards[mac(1)].IsValid(); got != want {
			t.Errorf("%s: network %d leads to the other host: %t", what, vni, got)
		}
	}
	e.changed(t)
	keeps("at first", 1)
	leads("at first", 1, true)
	e.Table.Set(advertise(0, 2))
	e.changed(t)
	keeps("a second network", 2)
	leads("a second network", 2, true)
	e.event(s.putAdvertisement(t, later(advertise(1, 3), 6)))
	keeps("a change elsewhere", 2)

	// The network is removed and created again before the transport notices.
	e.Table.Set(cluster.Advertisement{VNI: 2, Gone: true})
	e.Table.Set(advertise(0, 2))
	e.changed(t)
	leads("back at once", 2, true)
	e.Table.Set(cluster.Advertisement{VNI: 2, Gone: true})
	e.changed(t)
	keeps("gone", 1)

	// The version of a deleted advertisement is kept until its host is removed.
	e.event(store.Event{Key: advertisementKeys + "1/b", Rev: 1000, Deleted: true})
	if v := e.advertisements[advertisementKeys+"1/b"].Version; len(e.advertisements) != 1 || v != 6 {
		t.Errorf("a deleted advertisement: version %d, %d advertisements", v, len(e.advertisements))
	}
	e.event(store.Event{Key: aliveKeys + "b", Rev: 1001, Deleted: true})
	e.Table.Now = func() time.Time { return time.Now().Add(2 * testGrace) }
	e.expire()
	keeps("removed", 0)
}

func TestEtcdDoesNotReencodeUnchangedAdvertisement(t *testing.T) {
	e, _ := newFakeStore(t)
	var list []cluster.Endpoint
	for i := range 1000 {
		list = append(list, cluster.Endpoint{MAC: mac(i + 2), Addrs: []netip.Addr{addr(i + 2)}})
	}
	e.Table.Set(advertise(0, 1, list...))
	e.changed(t)
	e.changed(t)
	if n := testing.AllocsPerRun(10, func() { e.pending() }); n > 100 {
		t.Errorf("%v allocations when nothing has changed", n)
	}
	e.Table.Set(advertise(0, 1, list[1:]...))
	if puts, _ := e.pending(); len(puts) != 1 {
		t.Errorf("%d records to be written after a change", len(puts))
	}
}

// quiet is a feed that delivers no events.
type quiet struct{}

func (quiet) Follow(ctx context.Context, _ string, _ func([]store.Record), _ func(store.Event)) error {
	<-ctx.Done()
	return ctx.Err()
}

func (quiet) Alive(ctx context.Context, _ string, _ []byte, _ func(error)) error {
	<-ctx.Done()
	return ctx.Err()
}

// A new network, a new endpoint and a withdrawal reach the store while the clock stands still.
func TestEtcdWritesChangesWithoutWaitingForTimer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e, s := newFakeStore(t)
		s.feed = quiet{}
		var wg sync.WaitGroup
		wg.Go(func() { _ = e.Run(t.Context()) })
		t.Cleanup(wg.Wait)
		synctest.Wait()
		const key = advertisementKeys + "2/a"

		e.Table.Set(advertise(0, 2))
		synctest.Wait()
		first := s.records[key].Rev
		if first == 0 || !e.Table.View(2).Forwards[mac(1)].IsValid() {
			t.Error("a new network is not written, or the other host's advertisement is not read")
		}
		e.Table.Set(advertise(0, 2, cluster.Endpoint{MAC: mac(2), Addrs: []netip.Addr{addr(2)}}))
		synctest.Wait()
		if s.records[key].Rev == first {
			t.Error("a new endpoint is not written")
		}
		e.Table.Set(cluster.Advertisement{VNI: 2, Gone: true})
		synctest.Wait()
		if _, ok := s.records[key]; ok {
			t.Error("a withdrawn advertisement is not deleted")
		}
	})
}

// A host that never returns also expires on hosts that shared no network with it.
func TestDeadHostExpiresOnHostsWithoutCommonNetwork(t *testing.T) {
	e, s := newFakeStore(t)
	start := time.Now()
	e.Table.Now = func() time.Time { return start }
	e.event(s.putAdvertisement(t, later(advertise(2, 50), 5)))
	start = start.Add(2 * time.Second)
	e.changed(t)
	if _, ok := s.records[unreachableKeys+"c"]; !ok {
		t.Error("since when it is unreachable is not written down")
	}
	start = start.Add(testGrace)
	advertisements, err := e.Ask(t.Context(), 50)
	if err != nil || len(advertisements) != 1 || advertisements[0].Host != "b" {
		t.Errorf("after the grace time network 50 is that of %+v, error %v", advertisements, err)
	}
}

// A new network gets the advertisements of other hosts even while the store rejects writes.
func TestEtcdReadsAdvertisementsWhileStoreIsFull(t *testing.T) {
	e, s := newFakeStore(t)
	s.full = true
	e.Table.Set(advertise(0, 2))
	e.refreshNetworks()
	if err := e.sync(t.Context()); err == nil {
		t.Error("nothing is said of it")
	}
	if !e.Table.View(2).Forwards[mac(1)].IsValid() {
		t.Error("what others have of the network is not known")
	}
}

// A damaged record is logged once, on hosts that have its network, and does not block other records.
func TestDamagedRecordIsLoggedOnceAndSkipped(t *testing.T) {
	e, s := newFakeStore(t)
	log, logs := logtest.NewNullLogger()
	e.Log = log
	for _, key := range []string{"1/c", "2/c", "3/c"} {
		r, _ := s.Put(t.Context(), store.Record{Key: advertisementKeys + key, Value: []byte("{")})
		e.event(store.Event{Record: r})
	}
	e.Table.Set(advertise(0, 2))
	for range 3 {
		e.changed(t)
		e.retryRefused()
		list, _ := s.List(t.Context(), keys)
		e.snapshot(list)
	}
	if n := len(logs.AllEntries()); n != 2 {
		t.Errorf("%d lines about two damaged records of networks of this host", n)
	}
	if !e.Table.View(2).Forwards[mac(1)].IsValid() {
		t.Error("what another host has of the network is not known")
	}
	if _, ok := s.records[advertisementKeys+"1/c"]; !ok {
		t.Error("what another host has written was deleted")
	}
}
