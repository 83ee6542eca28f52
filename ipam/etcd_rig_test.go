package ipam

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/internal/store/etcdtest"
	"github.com/weftnet/weft/internal/supervise"
	"github.com/weftnet/weft/ipam/internal/etcdclaims"
)

// memoryCluster is an in-memory cluster store that behaves like store.Etcd and works under testing/synctest.
// onBothStores runs the same scripts on it and on a real etcd.
type memoryCluster struct {
	lag time.Duration // delay before watchers receive a change

	mu      sync.Mutex
	records map[string]store.Record
	events  []store.Event // the log of all changes; a change's revision is its position, from 1
	changed chan struct{} // a channel that is closed and replaced at each change
}

func newMemoryCluster() *memoryCluster {
	return &memoryCluster{records: map[string]store.Record{}, changed: make(chan struct{})}
}

// onBothStores plays each script with hosts named alpha, beta and gamma twice: on a real etcd, and in memory, where a
// host gets no event unless the script waits for it.
func onBothStores(t *testing.T, scripts map[string]string, play func(t *testing.T, all []*testHost, script string)) {
	t.Helper()
	t.Run("etcd", func(t *testing.T) {
		c := etcdtest.Start(t, etcdtest.Config{})
		for name, script := range scripts {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				var all []*testHost
				for _, host := range []string{"alpha", "beta", "gamma"} {
					all = append(all, newHost(t, host, openEtcd(t, c.Endpoints, "/"+name+"/")))
				}
				play(t, all, script)
				nothingLeft(t, all)
			})
		}
	})
	for name, script := range scripts {
		t.Run("memory/"+name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newMemoryCluster()
				m.lag = time.Millisecond
				all := []*testHost{newHost(t, "alpha", m), newHost(t, "beta", m), newHost(t, "gamma", m)}
				play(t, all, script)
				nothingLeft(t, all)
			})
		})
	}
}

// call runs f with the lock, unless ctx has ended. Other goroutines run first, as during a real request.
func (m *memoryCluster) call(ctx context.Context, f func() error) error {
	runtime.Gosched()
	if err := ctx.Err(); err != nil {
		return err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	return f()
}

// list returns the records below a prefix, in order of key; mu is held.
func (m *memoryCluster) list(prefix string) (list []store.Record) {
	for _, key := range slices.Sorted(maps.Keys(m.records)) {
		if strings.HasPrefix(key, prefix) {
			list = append(list, m.records[key])
		}
	}
	return list
}

// publish gives a change the next revision, and wakes the followers; mu is held.
func (m *memoryCluster) publish(e store.Event) store.Record {
	e.Rev = uint64(len(m.events) + 1)
	m.events = append(m.events, e)
	close(m.changed)
	m.changed = make(chan struct{})
	return e.Record
}

// addressesEverClaimed counts the addresses that have a claim, or have had one.
func (m *memoryCluster) addressesEverClaimed() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	claimed := map[netip.Addr]bool{}
	for _, e := range m.events {
		if _, a, _ := etcdclaims.ParseKey(e.Key); a.IsValid() {
			claimed[a] = true
		}
	}
	return len(claimed)
}

func (m *memoryCluster) List(ctx context.Context, prefix string) (list []store.Record, err error) {
	err = m.call(ctx, func() error {
		list = m.list(prefix)
		return nil
	})
	return list, err
}

func (m *memoryCluster) Get(ctx context.Context, key string) (r store.Record, err error) {
	err = m.call(ctx, func() error {
		r = m.records[key]
		if r.Rev == 0 {
			return fmt.Errorf("get record %s: %w", key, store.ErrNotFound)
		}
		return nil
	})
	return r, err
}

func (m *memoryCluster) Put(ctx context.Context, r store.Record) (written store.Record, err error) {
	err = m.call(ctx, func() error {
		switch have := m.records[r.Key].Rev; {
		case have == r.Rev:
			written = m.publish(store.Event{Key: r.Key, Value: bytes.Clone(r.Value)})
			m.records[r.Key] = written
			return nil
		case r.Rev == 0:
			return fmt.Errorf("put record %s: %w", r.Key, store.ErrExists)
		case have == 0:
			return fmt.Errorf("put record %s: %w", r.Key, store.ErrNotFound)
		default:
			return fmt.Errorf("put record %s: %w", r.Key, store.ErrConflict)
		}
	})
	return written, err
}

func (m *memoryCluster) Remove(ctx context.Context, r store.Record) error {
	return m.call(ctx, func() error {
		switch m.records[r.Key].Rev {
		case 0:
			return nil
		case r.Rev:
			delete(m.records, r.Key)
			m.publish(store.Event{Key: r.Key, Deleted: true})
			return nil
		default:
			return fmt.Errorf("remove record %s: %w", r.Key, store.ErrConflict)
		}
	})
}

func (m *memoryCluster) Follow(ctx context.Context, prefix string, snapshot func([]store.Record), event func(store.Event)) error {
	m.mu.Lock()
	list, seen, changed := m.list(prefix), len(m.events), m.changed
	m.mu.Unlock()
	snapshot(list)
	for {
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
		if m.lag > 0 && !supervise.Sleep(ctx, m.lag) {
			return ctx.Err()
		}
		m.mu.Lock()
		news := m.events[seen:]
		seen, changed = len(m.events), m.changed
		m.mu.Unlock()
		for _, e := range news {
			if strings.HasPrefix(e.Key, prefix) {
				event(e)
			}
		}
	}
}
