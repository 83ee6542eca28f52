package ipam

import (
	"context"
	"encoding/json"
	"errors"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/go-plugins-helpers/ipam"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/history"
	"github.com/weftnet/weft/ipam/internal/records"
	"github.com/weftnet/weft/ipam/space"
)

// slowPut delays the first write of the record under a key.
type slowPut struct {
	recordStore
	key  string
	once sync.Once
	came chan struct{} // a channel that is closed when the write has arrived
	goes chan struct{} // a channel that the test closes to let the write continue
}

func newSlowPut(r recordStore, key string) *slowPut {
	return &slowPut{recordStore: r, key: key, came: make(chan struct{}), goes: make(chan struct{})}
}

func (s *slowPut) wait(key string) {
	if key == s.key {
		s.once.Do(func() {
			close(s.came)
			<-s.goes
		})
	}
}

func (s *slowPut) Write(ctx context.Context, b store.Batch) (uint64, error) {
	for _, r := range b.Set {
		s.wait(r.Key)
	}
	return s.recordStore.Write(ctx, b)
}

// If all free addresses of a pool are bound to names, an address that is just being assigned to its own name does not
// go to another container.
func TestBoundAddressBeingWrittenIsNotGivenAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newTestHost(t)
		id := h.do("pool local 10.1.0.0/29")
		h.do("gw " + id)
		for _, name := range []string{"a", "b", "c", "d", "e"} {
			a := strings.TrimSuffix(h.addressFor(id, name, ""), "/29")
			defer h.do("free " + id + " " + a)
		}
		h.do("free " + id + " 10.1.0.2") // the address of container a is released first
		h.do("free " + id + " 10.1.0.3")
		key := space.Pool{Space: "weft-local", Prefix: netip.MustParsePrefix("10.1.0.0/29")}
		slow := newSlowPut(h.store, records.AddressKey(key, netip.MustParseAddr("10.1.0.2")))
		h.store.Store = slow
		first := make(chan string)
		go func() { first <- h.addressFor(id, "a", "") }()
		select {
		case <-slow.came:
		case got := <-first:
			t.Fatalf("a has %s without a write", got)
		}
		second := make(chan string)
		go func() { second <- h.do("addr " + id) }()
		select {
		case got := <-second:
			if got != "10.1.0.3/29" {
				t.Errorf("the other one: %s", got)
			}
			close(slow.goes)
		case <-time.After(5 * time.Second): // both requests are writing the same record
			close(slow.goes)
			t.Errorf("the other one waited, and has %s", <-second)
		}
		if got := <-first; got != "10.1.0.2/29" {
			t.Errorf("a has %s", got)
		}
	})
}

// If a request ends after the engine was told that it failed, its address is free again, and the name gets it the next
// time.
func TestAddressGrantedAfterDeadlineIsFreed(t *testing.T) {
	h := newTestHost(t)
	id := h.do("pool local 10.1.0.0/29")
	key := space.Pool{Space: "weft-local", Prefix: netip.MustParsePrefix("10.1.0.0/29")}
	for name, want := range map[string]string{"a": "", "b": "10.1.0.6"} {
		good := h.store
		slow := newSlowPut(good, namePrefix+key.String()+"/"+name) // the binding is written after the address
		h.store.Store = slow
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan error)
		go func() {
			_, err := h.RequestAddress(ctx, ipam.RequestAddressRequest{
				PoolID: id, Address: want, Options: map[string]string{"com.docker.network.endpoint.name": name},
			})
			done <- err
		}()
		select {
		case <-slow.came:
		case err := <-done:
			t.Fatalf("want %q: answered without a write: %v", want, err)
		}
		cancel() // the call's deadline has passed
		close(slow.goes)
		if err := <-done; !errors.Is(err, context.Canceled) {
			t.Errorf("want %q: %v", want, err)
		}
		h.store = good
		if n := h.Status(t.Context()).Pools[0].Used; n != 0 {
			t.Errorf("want %q: %d used", want, n)
		}
		if left, err := h.bolt.List(t.Context(), addressPrefix); err != nil || len(left) > 0 {
			t.Errorf("want %q: left on disk %v, %v", want, left, err)
		}
		if got := h.addressFor(id, name, want); got != map[string]string{"a": "10.1.0.1/29", "b": "10.1.0.6/29"}[name] {
			t.Errorf("want %q, the next time: %s", want, got)
		}
		h.do("free " + id + " 10.1.0.1")
		h.do("free " + id + " 10.1.0.6")
	}
}

// A lease whose request is still running is not released for lack of an endpoint, even if all leases of the link are
// being renewed at that moment.
func TestLeaseOfRunningRequestIsNotReclaimed(t *testing.T) {
	l := newDHCPHost(t, nil)
	l.withEndpoints(leasedSubnet)
	l.networks.CheckFree = func(context.Context, netip.Prefix, netip.Addr) error { // the renewals below run during the conflict probe
		l.dhcp.CheckResume(t.Context())
		l.server.carrier += 2 // the carrier was lost and is back
		l.dhcp.CheckResume(t.Context())
		l.run()
		return nil
	}
	a, _, _ := strings.Cut(l.addressFor(leasedPool, "", ""), "/")
	if addr, err := netip.ParseAddr(a); err != nil || !l.only().Taken(addr) || len(l.server.leases) != 1 || l.server.released != 0 {
		t.Errorf("granted %s, leased %v, %d released", a, l.server.leases, l.server.released)
	}
}

// A pool record of an earlier version does not say which network set the options. The options stay as long as one of
// the pool's networks exists.
func TestOptionsFromOldRecordStayWhileAnyNetworkExists(t *testing.T) {
	h := newTestHost(t)
	a := h.do("pool local 10.1.0.0/24 sub 10.1.0.64/26 reserve.web=10.1.0.100")
	b := h.do("pool local 10.1.0.0/24 sub 10.1.0.128/25 reserve.web=10.1.0.100")
	list, err := h.bolt.List(t.Context(), poolPrefix)
	if err != nil || len(list) != 1 {
		t.Fatal(list, err)
	}
	var rec records.Pool
	if err := json.Unmarshal(list[0].Value, &rec); err != nil || len(rec.Gave) != 2 {
		t.Fatal(rec, err)
	}
	rec.Gave = nil
	v, err := json.Marshal(rec)
	if err != nil {
		t.Fatal(err)
	}
	if err := h.bolt.Set(t.Context(), list[0].Key, v); err != nil {
		t.Fatal(err)
	}
	h.restart()
	h.do("unpool " + b)
	h.restart()
	if got := h.addressFor(a, "web", ""); got != "10.1.0.100/24" {
		t.Errorf("web has %s", got)
	}
}

// If an address could not be freed and is assigned again, the history entry of its previous holder ends at that time.
func TestHistoryEndsEntryWhenAddressIsReassigned(t *testing.T) {
	h := newFrozenHost(t)
	id := h.do("pool local 10.1.0.0/24")
	h.addressFor(id, "web", "10.1.0.9")
	h.after(time.Minute)
	good := h.store
	h.store.Store = &faulty{recordStore: good, at: 0, mode: "fail"}
	if got := h.do("free " + id + " 10.1.0.9"); !strings.HasPrefix(got, "error") {
		t.Fatal(got)
	}
	h.store = good
	h.after(time.Minute)
	if got := h.addressFor(id, "db", "10.1.0.9"); got != "10.1.0.9/24" {
		t.Fatal(got)
	}
	h.wantHistory("one after the other", history.Query{}, "10.1.0.9 web   0 2", "10.1.0.9 db   2 now")
	if err := h.sweepHistory(t.Context()); err != nil {
		t.Fatal(err)
	}
	h.restart()
	h.wantHistory("after a restart", history.Query{}, "10.1.0.9 web   0 2", "10.1.0.9 db   2 now")
}

// deleteCounter is a disk that counts deletions, and separately those without a deadline.
type deleteCounter struct {
	recordStore
	deleted, noEndpoint int
}

func (s *deleteCounter) Write(ctx context.Context, b store.Batch) (uint64, error) {
	if len(b.Delete) > 0 {
		s.deleted++
		if _, ok := ctx.Deadline(); !ok {
			s.noEndpoint++
		}
	}
	return s.recordStore.Write(ctx, b)
}

// If a call assigns an address and then releases it, the release has its own deadline, because the call's deadline may
// have passed.
func TestRollbackOfAddressHasItsOwnDeadline(t *testing.T) {
	h := newTestHost(t)
	id := h.do("pool local 10.1.0.0/24")
	s := &deleteCounter{recordStore: h.store}
	h.store.Store = s
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	for n, checkFree := range []error{errors.New("somebody has it"), nil} {
		h.networks.CheckFree = func(context.Context, netip.Prefix, netip.Addr) error {
			if checkFree == nil {
				cancel()
			}
			return checkFree
		}
		if _, err := h.RequestAddress(ctx, ipam.RequestAddressRequest{PoolID: id, Address: "10.1.0.9"}); err == nil || s.deleted != n+1 || s.noEndpoint != 0 {
			t.Errorf("%v: %d deletions, %d of them without an end", err, s.deleted, s.noEndpoint)
		}
	}
}
