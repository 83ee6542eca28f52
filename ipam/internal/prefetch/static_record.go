package prefetch

import (
	"context"
	"encoding/json"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/internal/store"
)

const staticKeys = "ipam/server-static/" // the prefix of the keys of staticRecord; the rest is as for keys

// staticRecord lists a Pool's addresses that are held for --ip.
type staticRecord struct {
	Version   int
	Addresses []netip.Addr
}

// batch returns the write that stores a record together with its staticRecord.
func (r record) batch() (store.Batch, error) {
	value, err := json.Marshal(r)
	if err != nil {
		return store.Batch{}, err
	}
	b := store.Batch{Set: []store.Record{{Key: keys + r.Request.Key, Value: value}}}
	held := staticRecord{Version: store.RecordVersion}
	for a, g := range r.Grants {
		if g.static {
			held.Addresses = append(held.Addresses, a)
		}
	}
	if len(held.Addresses) == 0 {
		b.Delete = []string{staticKeys + r.Request.Key}
		return b, nil
	}
	slices.SortFunc(held.Addresses, netip.Addr.Compare)
	value, err = json.Marshal(held)
	b.Set = append(b.Set, store.Record{Key: staticKeys + r.Request.Key, Value: value})
	return b, err
}

// loadStatic marks the static addresses of the loaded Pools.
func (c *Client) loadStatic(ctx context.Context) error {
	records := map[string]staticRecord{}
	err := c.Disk.Each(ctx, staticKeys, func(r store.Record) error {
		var held staticRecord
		err := store.Decode(r.Key, r.Value, &held)
		records[r.Key] = held
		return err
	})
	if err != nil {
		return err
	}
	for _, p := range c.all() {
		key := staticKeys + p.snapshot().Request.Key
		p.note(func(st *state) {
			for _, a := range records[key].Addresses {
				st.editGrant(a, func(g *grant) { g.static = !g.Back })
			}
		})
	}
	return nil
}
