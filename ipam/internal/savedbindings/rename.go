package savedbindings

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/internal/allocator"
)

// Rename hands the entries of a name to another name, which loses its own for the same pool and parent. The change
// applies only if its write succeeds.
func (t *Table) Rename(ctx context.Context, from, to string, now time.Time) error {
	t.writing.Lock()
	defer t.writing.Unlock()
	all := t.List(now)
	var gone, added []Entry
	for _, e := range all {
		if e.Name == from {
			gone = append(gone, e)
			e.Name, e.id = to, allocator.Qualified(to, e.Address) // the name may keep an entry for another parent
			added = append(added, e)
		}
	}
	if len(added) == 0 {
		return nil
	}
	for _, own := range all {
		replaces := func(e Entry) bool { return e.Pool == own.Pool && e.onParent(own.Parents) }
		if own.Name == to && slices.ContainsFunc(added, replaces) {
			gone = append(gone, own)
		}
	}
	var b store.Batch
	for _, e := range gone {
		b.Delete = append(b.Delete, e.key())
	}
	for _, e := range added {
		value, err := json.Marshal(e)
		if err != nil {
			return err
		}
		b.Set = append(b.Set, store.Record{Key: e.key(), Value: value})
	}
	if _, err := t.store.Write(ctx, b); err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, e := range gone {
		t.removeLocked(e)
	}
	for _, e := range added {
		t.setLocked(e)
	}
	return nil
}
