package leases

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/store"
)

// Seed returns the text from which a client's IAID and MAC address are hashed. A client that was handed to another name
// has its seed as its origin, so that its new key changes neither.
func Seed(origin, key string) string {
	if strings.Contains(origin, ","+byName) {
		return origin
	}
	return origin + "," + key
}

// WithKey returns the record under another client key. A host name that was the container's name follows.
func (r Record) WithKey(key string) Record {
	if r.Identity.Name == NameOf(r.Key) && NameOf(key) != "" {
		r.Identity.Name = NameOf(key)
	}
	r.Key = key
	return r
}

// Rename gives a client's leases, in use or saved, another key. write stores their new records. It is called with the
// pool's lock held, and if it fails, nothing changes.
func (t *Table) Rename(from, to string, write func([]store.Record) error) error {
	t.records.Lock()
	defer t.records.Unlock()
	t.Lock()
	defer t.Unlock()
	return t.renameLocked(from, to, write)
}

// Disown detaches a name from its leases. A saved one is released now. One in use gets a number as its key, and so is
// released when its container stops.
func (t *Table) Disown(ctx context.Context, key string) error {
	t.records.Lock()
	defer t.records.Unlock()
	idle := t.deleteSavedLocked(ctx, func(r savedLease) bool { return r.Key == key })
	idle = slices.DeleteFunc(idle, func(l *Lease) bool { return !t.manager.mayReuse(l.Record) }) // a cloned disk has the original's
	t.endAll(ctx, idle)
	t.Lock()
	defer t.Unlock()
	if !t.InUse(key) {
		return nil
	}
	return t.renameLocked(key, t.Number(), func(records []store.Record) error {
		_, err := t.manager.disk.Write(ctx, store.Batch{Set: records})
		return err
	})
}

// renameLocked implements [Table.Rename]. t.records and the pool's lock are held.
func (t *Table) renameLocked(from, to string, write func([]store.Record) error) error {
	var inUse *Lease
	var renamed []Record
	for a, l := range t.leases {
		if l.Key == from && !l.Asking && t.Settled(a) {
			inUse = l
			renamed = append(renamed, l.WithKey(to))
		}
	}
	if t.InUse(to) || t.InUse(from) && inUse == nil {
		return fmt.Errorf("pool %s: the container is starting or stopping", t.subnet)
	}
	for _, r := range t.saved {
		if r.Key == from {
			renamed = append(renamed, r.WithKey(to))
		}
	}
	var records []store.Record
	for _, r := range renamed {
		value, err := json.Marshal(r.withDate(t.manager.now()))
		if err != nil {
			return err
		}
		records = append(records, store.Record{Key: t.key + r.Lease.Address.Addr().String(), Value: value})
	}
	if err := write(records); err != nil {
		return err
	}
	for a, r := range t.saved {
		if r.Key == from {
			r.Record = r.WithKey(to)
			t.saved[a] = r
		}
	}
	if inUse != nil {
		r := inUse.WithKey(to)
		inUse.Key, inUse.Identity = r.Key, r.Identity
		inUse.FirstRun = false // the user wants the new name to keep the address
		t.MarkActive(to)
		t.MarkInactive(from)
	}
	return nil
}
