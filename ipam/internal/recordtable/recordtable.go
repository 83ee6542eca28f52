// Package recordtable keeps the few small records below one key prefix, on disk and in memory.
package recordtable

import (
	"context"
	"encoding/json"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/weftnet/weft/internal/store"
)

// maxRecords limits a table. Beyond it, the record that was written first goes.
const maxRecords = 1024

// Store is this host's store.
type Store interface {
	List(ctx context.Context, prefix string) ([]store.Record, error)
	Write(ctx context.Context, b store.Batch) (rev uint64, err error)
}

type record[T any] struct {
	Version int
	Value   T
	Changed time.Time
}

// Table holds values by key. It is safe for concurrent use. A change applies only if its write succeeds.
type Table[T any] struct {
	store  Store
	prefix string
	now    func() time.Time

	writing sync.Mutex // keeps the writes in the order of the changes; readers do not wait for it

	mu      sync.Mutex
	records map[string]record[T]
}

// New returns an empty table. [Table.Load] reads the records.
func New[T any](s Store, prefix string, now func() time.Time) *Table[T] {
	return &Table[T]{store: s, prefix: prefix, now: now, records: map[string]record[T]{}}
}

// Check returns an error if a record has the prefix and cannot be decoded.
func Check[T any](prefix string, r store.Record) error {
	if !strings.HasPrefix(r.Key, prefix) {
		return nil
	}
	return store.Decode(r.Key, r.Value, new(record[T]))
}

// Load reads the records. It may be repeated.
func (t *Table[T]) Load(ctx context.Context) error {
	list, err := t.store.List(ctx, t.prefix)
	if err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, stored := range list {
		var r record[T]
		if err := store.Decode(stored.Key, stored.Value, &r); err != nil {
			return err
		}
		t.records[strings.TrimPrefix(stored.Key, t.prefix)] = r
	}
	return nil
}

// Get returns the value of a key, or the zero value.
func (t *Table[T]) Get(key string) T {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.records[key].Value
}

// All returns the values by key.
func (t *Table[T]) All() map[string]T {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := map[string]T{}
	for key, r := range t.records {
		all[key] = r.Value
	}
	return all
}

// Put adds or replaces the value of a key.
func (t *Table[T]) Put(ctx context.Context, key string, value T) error {
	r := record[T]{Version: store.RecordVersion, Value: value, Changed: t.now().UTC()}
	encoded, err := json.Marshal(r)
	if err != nil {
		return err
	}
	t.writing.Lock()
	defer t.writing.Unlock()
	batch := store.Batch{Set: []store.Record{{Key: t.prefix + key, Value: encoded}}}
	evicted := t.evictedBy(key)
	if evicted != "" {
		batch.Delete = []string{t.prefix + evicted}
	}
	if _, err := t.store.Write(ctx, batch); err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.records, evicted)
	t.records[key] = r
	return nil
}

// evictedBy returns the key that has to make room for another, or "".
func (t *Table[T]) evictedBy(key string) (oldest string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, exists := t.records[key]; exists || len(t.records) < maxRecords {
		return ""
	}
	for other, r := range t.records {
		if oldest == "" || r.Changed.Before(t.records[oldest].Changed) {
			oldest = other
		}
	}
	return oldest
}

// DeleteFunc deletes the matching records. If there are none, it writes nothing.
func (t *Table[T]) DeleteFunc(ctx context.Context, match func(key string, value T) bool) error {
	t.writing.Lock()
	defer t.writing.Unlock()
	var batch store.Batch
	deleted := map[string]bool{}
	for key, value := range t.All() {
		if match(key, value) {
			batch.Delete = append(batch.Delete, t.prefix+key)
			deleted[key] = true
		}
	}
	if len(deleted) == 0 {
		return nil
	}
	if _, err := t.store.Write(ctx, batch); err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.DeleteFunc(t.records, func(key string, _ record[T]) bool { return deleted[key] })
	return nil
}
