package records

import (
	"context"
	"encoding/json"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/space"
)

// RenameBinding adds the writes to a batch that give a binding another name. They include the record of its address,
// if there is one: a binding whose address has another name is discarded at the next start.
func (d Disk) RenameBinding(ctx context.Context, batch *store.Batch, k space.Pool, b allocator.Binding, to string) error {
	value, err := json.Marshal(name{store.RecordVersion, b.Address, b.Released})
	if err != nil {
		return err
	}
	if b.Name != "" {
		batch.Delete = append(batch.Delete, under(nameKeys, k)+b.Name)
	}
	batch.Set = append(batch.Set, store.Record{Key: under(nameKeys, k) + to, Value: value})
	key := AddressKey(k, b.Address)
	return d.Each(ctx, key, func(r store.Record) error {
		if r.Key != key { // the key of 10.0.0.20 begins with that of 10.0.0.2
			return nil
		}
		var a Address
		if err := a.read(r); err != nil {
			return err
		}
		a.Name = to
		value, err := json.Marshal(a)
		batch.Set = append(batch.Set, store.Record{Key: key, Value: value})
		return err
	})
}
