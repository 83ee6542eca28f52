package etcd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"strings"
	"time"

	"github.com/weftnet/weft/internal/clock"
	"github.com/weftnet/weft/internal/store"
)

// write updates the store after each change, and retries every second.
//
// Each change writes the whole advertisement. A container's restart is two changes: the stop cannot wait for a
// start that may never come, because the other hosts would go on sending to the container.
func (e *Etcd) write(ctx context.Context) error {
	again := time.NewTicker(time.Second)
	defer again.Stop()
	last := ""
	for {
		soon := e.wake
		if e.hasDuplicate() { // delay writes, or two hosts with one ID overwrite the record as fast as the store allows
			soon = nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-soon:
		case <-again.C:
		}
		text := ""
		if err := e.sync(ctx); err != nil && ctx.Err() == nil {
			text = err.Error()
			if last == "" { // log an outage only once
				e.Log.WithError(err).Warn("write to the store: other hosts do not learn of changes here; retrying")
			}
		}
		last = text
	}
}

// sync writes and reads what is outstanding. It reads even if writing fails: a full store
// can still be read.
func (e *Etcd) sync(ctx context.Context) error {
	return cmp.Or(e.writeAll(ctx), e.read(ctx))
}

func (e *Etcd) writeAll(ctx context.Context) error {
	puts, deletes := e.pending()
	for _, key := range deletes {
		if err := e.Store.Delete(ctx, key); err != nil {
			return err
		}
		e.mu.Lock()
		delete(e.stored, key)
		e.mu.Unlock()
	}
	for _, r := range puts {
		r, err := e.Store.Put(ctx, r)
		if errors.Is(err, store.ErrExists) || errors.Is(err, store.ErrConflict) || errors.Is(err, store.ErrNotFound) {
			continue // the record has changed; the watch delivers the new revision
		}
		if err != nil {
			return err
		}
		e.mu.Lock()
		if e.stored[r.Key].Rev < r.Rev {
			e.stored[r.Key] = r
		}
		e.mu.Unlock()
	}
	return nil
}

// pending returns the differences between the store and this host.
func (e *Etcd) pending() (puts []store.Record, deletes []string) {
	own := e.Table.Own()
	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.ready {
		return nil, nil
	}
	want := func(key string, value []byte) (there bool) {
		have, ok := e.stored[key]
		there = ok && string(have.Value) == string(value)
		if !there {
			puts = append(puts, store.Record{Key: key, Value: value, Rev: have.Rev})
		}
		return there
	}
	gone := func(key string) {
		if _, ok := e.stored[key]; ok {
			deletes = append(deletes, key)
		}
	}
	for _, p := range own {
		key := keyOf(p)
		if p.Gone {
			gone(key)
			delete(e.written, key)
		} else if v := (version{p.Version, e.stored[key].Rev}); e.written[key] != v {
			if value, err := json.Marshal(p); err == nil && want(key, value) { // marshaling an Advertisement cannot fail
				e.written[key] = v
			}
		}
	}
	if e.isAlive(e.Table.Self) {
		gone(unreachableKeys + e.Table.Self)
	}
	for id, t := range e.since {
		// Wait a second before recording a host as unreachable: when a host starts, its advertisements may arrive
		// before its liveness record.
		if _, ok := e.stored[unreachableKeys+id]; !ok && e.advertises(id) && e.Table.Now().Sub(t) > time.Second {
			want(unreachableKeys+id, []byte(clock.Date(t, e.Table.Now()).Format(time.RFC3339)))
		}
	}
	return puts, deletes
}

func (e *Etcd) advertises(id string) bool {
	for key := range e.stored {
		if strings.HasPrefix(key, advertisementKeys) && strings.HasSuffix(key, "/"+id) {
			return true
		}
	}
	return false
}
