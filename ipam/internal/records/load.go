package records

import (
	"context"
	"fmt"
	"net/netip"
	"strings"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/space"
)

// SavedAddress is the record of an address as it was read.
type SavedAddress struct {
	Address
	At  netip.Addr
	Rev uint64
}

// Check returns an error if the record of a pool, an address or a name cannot be decoded.
func Check(r store.Record) error {
	switch {
	case strings.HasPrefix(r.Key, addressKeys):
		return new(Address).read(r)
	case strings.HasPrefix(r.Key, poolKeys):
		return store.Decode(r.Key, r.Value, new(Pool))
	case strings.HasPrefix(r.Key, nameKeys):
		return store.Decode(r.Key, r.Value, new(name))
	default:
		return nil
	}
}

// Pools reads the records of all pools.
func (d Disk) Pools(ctx context.Context) (map[space.Pool]Pool, error) {
	all := map[space.Pool]Pool{}
	err := d.Each(ctx, poolKeys, func(r store.Record) error {
		var p Pool
		if err := store.Decode(r.Key, r.Value, &p); err != nil {
			return err
		}
		id, err := space.Parse(strings.TrimPrefix(r.Key, poolKeys))
		if err != nil {
			return fmt.Errorf("record %s: %w", r.Key, err)
		}
		all[id.Pool] = p
		return nil
	})
	return all, err
}

// Addresses calls f with the records of the addresses of these pools, one after the other: there may be
// hundreds of thousands. It deletes addresses without a pool: the process died while it released the pool.
func Addresses[P any](ctx context.Context, d Disk, pools map[space.Pool]P, f func(P, SavedAddress) error) error {
	return each(ctx, d, addressKeys, pools, func(r store.Record) (space.Pool, SavedAddress, error) {
		a := SavedAddress{Rev: r.Rev}
		if err := a.read(r); err != nil {
			return space.Pool{}, a, err
		}
		k, at, err := parseAddressKey(r.Key)
		a.At = at
		return k, a, err
	}, f)
}

// Names calls f with each name binding of these pools. Like Addresses, it deletes records without a pool.
func Names[P any](ctx context.Context, d Disk, pools map[space.Pool]P, f func(P, allocator.Binding) error) error {
	return each(ctx, d, nameKeys, pools, func(r store.Record) (space.Pool, allocator.Binding, error) {
		var n name
		if err := store.Decode(r.Key, r.Value, &n); err != nil {
			return space.Pool{}, allocator.Binding{}, err
		}
		k, of, err := parseKey(nameKeys, r.Key)
		if err != nil || !k.Prefix.Contains(n.Address) {
			return k, allocator.Binding{}, fmt.Errorf("record %s: not a name in a pool", r.Key)
		}
		return k, allocator.Binding{Name: of, Address: n.Address, Released: n.Released, Rev: r.Rev}, nil
	}, f)
}

// each calls f with the records below a prefix and their pools.
func each[P, R any](
	ctx context.Context, d Disk, prefix string, pools map[space.Pool]P,
	parse func(store.Record) (space.Pool, R, error), f func(P, R) error,
) error {
	withoutPool := map[space.Pool]bool{}
	err := d.Each(ctx, prefix, func(r store.Record) error {
		k, rec, err := parse(r)
		if err != nil {
			return err
		}
		if p, ok := pools[k]; ok {
			return f(p, rec)
		}
		withoutPool[k] = true
		return nil
	})
	if err != nil {
		return err
	}
	for k := range withoutPool {
		if err := d.DeletePrefix(ctx, under(prefix, k)); err != nil {
			return err
		}
	}
	return nil
}
