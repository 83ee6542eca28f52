package store_test

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/internal/store/etcdtest"
	"github.com/weftnet/weft/internal/testutil/tiertest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// records has the methods common to both stores, and Set, which Etcd lacks.
type records interface {
	List(ctx context.Context, prefix string) ([]store.Record, error)
	Get(ctx context.Context, key string) (store.Record, error)
	Set(ctx context.Context, key string, value []byte) error
	Delete(ctx context.Context, key string) error
}

// etcdWithSet adds Set to Etcd: it overwrites any revision.
type etcdWithSet struct{ *store.Etcd }

func (e etcdWithSet) Set(ctx context.Context, key string, value []byte) error {
	have, err := e.Get(ctx, key)
	if err != nil && !errors.Is(err, store.ErrNotFound) {
		return err
	}
	_, err = e.Put(ctx, store.Record{Key: key, Value: value, Rev: have.Rev})
	return err
}

// suite has the tests for every store of records. open returns an empty store.
func suite(t *testing.T, open func(t *testing.T) records) {
	t.Helper()
	for name, f := range map[string]func(*testing.T, records){
		"set": testSet, "delete": testDelete, "list": testList, "values": testValues, "limits": testLimits, "context": testContext,
	} {
		t.Run(name, func(t *testing.T) { f(t, open(t)) })
	}
}

func TestBoltFulfillsStoreContract(t *testing.T) {
	t.Parallel()
	for name, opts := range map[string]store.Options{"synced": {}, "unsynced": {NoSync: true}} {
		t.Run(name, func(t *testing.T) {
			open := func(t *testing.T) *store.Bolt {
				t.Helper()
				path := filepath.Join(t.TempDir(), "s.db")
				b, err := store.Open(path, opts)
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() {
					if err := b.Close(); err != nil {
						t.Error(err)
					}
					b, err := store.Open(path, opts) // Open checks the whole file
					if err != nil {
						t.Fatal(err)
					}
					if err := b.Close(); err != nil {
						t.Error(err)
					}
				})
				return b
			}
			suite(t, func(t *testing.T) records { t.Helper(); return open(t) })
			t.Run("delete prefix", func(t *testing.T) { testDeletePrefix(t, open(t)) })
		})
	}
}

func TestEtcdFulfillsStoreContract(t *testing.T) {
	t.Parallel()
	for _, members := range []int{1, 3} {
		t.Run(fmt.Sprintf("%d members", members), func(t *testing.T) {
			if members > 1 {
				tiertest.OnlyAll(t, "waits for an election of etcd")
			}
			c := etcdtest.Start(t, etcdtest.Config{Members: members, Steady: true})
			n := 0
			open := func(t *testing.T) *store.Etcd {
				t.Helper()
				n++
				config := slowMachineConfig(c)
				config.Prefix = fmt.Sprintf("/test%d/", n)
				return openEtcd(t, config)
			}
			suite(t, func(t *testing.T) records { t.Helper(); return etcdWithSet{open(t)} })
			for name, f := range map[string]func(*testing.T, *store.Etcd){
				"create": testCreate, "swap": testSwap, "one winner": testOneWinner, "counter": testCounter,
			} {
				t.Run(name, func(t *testing.T) { f(t, open(t)) })
			}
		})
	}
}

// set writes a record and returns it as read from the store.
func set(t *testing.T, s records, key, value string) store.Record {
	t.Helper()
	if err := s.Set(t.Context(), key, []byte(value)); err != nil {
		t.Fatalf("set %s: %v", key, err)
	}
	r, err := s.Get(t.Context(), key)
	if err != nil {
		t.Fatalf("get %s: %v", key, err)
	}
	want := store.Record{Key: key, Value: []byte(value), Rev: r.Rev}
	if d := cmp.Diff(want, r, cmpopts.EquateEmpty()); d != "" || r.Rev == 0 {
		t.Errorf("get %s: revision %d (-want +got):\n%s", key, r.Rev, d)
	}
	return r
}

func wantErr(t *testing.T, what string, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Errorf("%s: error %v, want %v", what, err, want)
	}
}

// testSet checks that earlier writes have lower revisions, even under the same key.
func testSet(t *testing.T, s records) {
	t.Helper()
	_, err := s.Get(t.Context(), "k1")
	wantErr(t, "get of nothing", err, store.ErrNotFound)
	last := uint64(0)
	for i := range 20 {
		r := set(t, s, fmt.Sprintf("k%d", (20-i)%7), fmt.Sprint(i))
		if r.Rev <= last {
			t.Errorf("revision %d after %d", r.Rev, last)
		}
		last = r.Rev
	}
}

func testDelete(t *testing.T, s records) {
	t.Helper()
	if err := s.Delete(t.Context(), "a"); err != nil {
		t.Errorf("delete of nothing: %v", err)
	}
	r1 := set(t, s, "a", "1")
	if err := s.Delete(t.Context(), "a"); err != nil {
		t.Fatal(err)
	}
	_, err := s.Get(t.Context(), "a")
	wantErr(t, "get after delete", err, store.ErrNotFound)
	if r2 := set(t, s, "a", "1"); r2.Rev <= r1.Rev {
		t.Errorf("made again with revision %d, after %d", r2.Rev, r1.Rev)
	}
}

func testList(t *testing.T, s records) {
	t.Helper()
	var want []store.Record
	for _, k := range []string{"a", "b/1", "b/2", "b0", "c"} {
		r := set(t, s, k, "value of "+k)
		if k[0] == 'b' && k[1] == '/' {
			want = append(want, r)
		}
	}
	for _, c := range []struct {
		prefix string
		want   []store.Record
	}{{"b/", want}, {"b/2", want[1:]}, {"x", nil}} {
		got, err := s.List(t.Context(), c.prefix)
		if err != nil {
			t.Fatal(err)
		}
		if d := cmp.Diff(c.want, got); d != "" {
			t.Errorf("list %q (-want +got):\n%s", c.prefix, d)
		}
	}
	if all, err := s.List(t.Context(), ""); err != nil || len(all) != 5 {
		t.Errorf("list of everything: %d records, error %v, want 5", len(all), err)
	}
}

func testValues(t *testing.T, s records) {
	t.Helper()
	for i, v := range []string{"", "\x00", string(make([]byte, 100_000)), "{}"} {
		set(t, s, fmt.Sprintf("k%d", i), v)
	}
	value := []byte("mine")
	if err := s.Set(t.Context(), "k", value); err != nil {
		t.Fatal(err)
	}
	copy(value, "gone")
	if r, err := s.Get(t.Context(), "k"); err != nil || string(r.Value) != "mine" {
		t.Errorf("%q, %v", r.Value, err)
	}
}

func testLimits(t *testing.T, s records) {
	t.Helper()
	for _, r := range []store.Record{{Key: ""}, {Key: string(make([]byte, 2000))}, {Key: "k", Value: make([]byte, 2<<20)}} {
		if err := s.Set(t.Context(), r.Key, r.Value); err == nil {
			t.Errorf("key of %d and value of %d bytes were taken", len(r.Key), len(r.Value))
		}
	}
}

func testContext(t *testing.T, s records) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	wantErr(t, "set", s.Set(ctx, "a", nil), context.Canceled)
	_, err := s.Get(ctx, "a")
	wantErr(t, "get", err, context.Canceled)
	_, err = s.List(ctx, "")
	wantErr(t, "list", err, context.Canceled)
	wantErr(t, "delete", s.Delete(ctx, "a"), context.Canceled)
	ctx, cancel = context.WithTimeout(t.Context(), waittest.Timeout)
	defer cancel()
	if err := s.Set(ctx, "a", nil); err != nil {
		t.Errorf("set after a cancelled one: %v", err)
	}
}

func testDeletePrefix(t *testing.T, s *store.Bolt) {
	t.Helper()
	const n = 12_000 // deleting this many records takes more than one transaction
	var many store.Batch
	for i := range n {
		many.Set = append(many.Set, store.Record{Key: fmt.Sprintf("p/%05d", i)})
	}
	for part := range slices.Chunk(many.Set, 1000) {
		if _, err := s.Write(t.Context(), store.Batch{Set: part}); err != nil {
			t.Fatal(err)
		}
	}
	set(t, s, "o", "stays")
	set(t, s, "p0", "stays") // the key p0 sorts just after the prefix, because '0' follows '/'
	for range 2 {            // the second iteration finds nothing left to delete
		if err := s.DeletePrefix(t.Context(), "p/"); err != nil {
			t.Fatal(err)
		}
	}
	all, err := s.List(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	if len(all) != 2 || all[0].Key != "o" || all[1].Key != "p0" {
		t.Errorf("%d records left, want o and p0: %.300v", len(all), all)
	}
	if s.DeletePrefix(t.Context(), "") == nil {
		t.Error("deleting every record there is was not refused")
	}
}

func put(t *testing.T, e *store.Etcd, key, value string, rev uint64) store.Record {
	t.Helper()
	r, err := e.Put(t.Context(), store.Record{Key: key, Value: []byte(value), Rev: rev})
	if err != nil {
		t.Fatalf("put %s: %v", key, err)
	}
	if have, err := e.Get(t.Context(), key); err != nil || !cmp.Equal(have, r) || r.Rev <= rev {
		t.Fatalf("put %s at revision %d returned %+v, and there is %+v, %v", key, rev, r, have, err)
	}
	return r
}

func testCreate(t *testing.T, e *store.Etcd) {
	t.Helper()
	r := put(t, e, "a", "1", 0)
	_, err := e.Put(t.Context(), store.Record{Key: "a", Value: []byte("2")})
	wantErr(t, "create twice", err, store.ErrExists)
	if err := e.Delete(t.Context(), "a"); err != nil {
		t.Fatal(err)
	}
	put(t, e, "a", "1", 0)
	_, err = e.Put(t.Context(), store.Record{Key: "a", Value: []byte("2"), Rev: r.Rev})
	wantErr(t, "swap with the revision of the deleted record", err, store.ErrConflict)
}

func testSwap(t *testing.T, e *store.Etcd) {
	t.Helper()
	_, err := e.Put(t.Context(), store.Record{Key: "a", Value: []byte("1"), Rev: 7})
	wantErr(t, "swap of nothing", err, store.ErrNotFound)
	r1 := put(t, e, "a", "1", 0)
	r2 := put(t, e, "a", "2", r1.Rev)
	_, err = e.Put(t.Context(), store.Record{Key: "a", Value: []byte("3"), Rev: r1.Rev})
	wantErr(t, "swap of an old revision", err, store.ErrConflict)
	if have, err := e.Get(t.Context(), "a"); err != nil || !cmp.Equal(have, r2) {
		t.Errorf("there is %+v, %v, want %+v", have, err, r2)
	}
}

// testOneWinner creates the same records from many callers at once.
func testOneWinner(t *testing.T, e *store.Etcd) {
	t.Helper()
	const callers = 32
	keys := tiertest.Size(t, 20, 5)
	var mu sync.Mutex
	won := map[string]int{}
	var wg sync.WaitGroup
	for c := range callers {
		wg.Go(func() {
			for k := range keys {
				key := fmt.Sprintf("k%d", k)
				_, err := e.Put(t.Context(), store.Record{Key: key, Value: fmt.Appendf(nil, "%d", c)})
				switch {
				case err == nil:
					mu.Lock()
					won[key]++
					mu.Unlock()
				case !errors.Is(err, store.ErrExists):
					t.Errorf("create: %v", err)
				}
			}
		})
	}
	wg.Wait()
	for k := range keys {
		if n := won[fmt.Sprintf("k%d", k)]; n != 1 {
			t.Errorf("k%d was created %d times", k, n)
		}
	}
}

// testCounter increments one number from many callers by compare-and-swap.
func testCounter(t *testing.T, e *store.Etcd) {
	t.Helper()
	const callers = 8
	times := tiertest.Size(t, 25, 5)
	put(t, e, "n", "0", 0)
	var wg sync.WaitGroup
	for range callers {
		wg.Go(func() {
			for done := 0; done < times; {
				r, err := e.Get(t.Context(), "n")
				if err != nil {
					t.Error(err)
					return
				}
				var n int
				if _, err := fmt.Sscan(string(r.Value), &n); err != nil {
					t.Error(err)
					return
				}
				r.Value = fmt.Appendf(nil, "%d", n+1)
				if _, err = e.Put(t.Context(), r); err == nil {
					done++
				} else if !errors.Is(err, store.ErrConflict) {
					t.Error(err)
					return
				}
			}
		})
	}
	wg.Wait()
	r, err := e.Get(t.Context(), "n")
	if err != nil || string(r.Value) != fmt.Sprint(callers*times) {
		t.Errorf("counter is %s, error %v, want %d", r.Value, err, callers*times)
	}
}
