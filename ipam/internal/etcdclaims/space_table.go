package etcdclaims

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"go4.org/netipx"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/internal/supervise"
	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/ipam/space"
)

// Table holds everything that the hosts have to agree on in a space. It is one record, so a host's
// decision still holds when it is written.
type Table struct {
	Version int
	Pools   map[netip.Prefix]*TablePool
}

// TablePool is a pool of a space.
type TablePool struct {
	Gateway netip.Addr        `json:",omitzero"` // the gateway, which stays as long as the pool exists once it is set
	By      string            `json:",omitempty"`
	Hosts   map[string]Member // the hosts that have the pool, by host ID
	// Options and Reserved apply on all hosts; see package poolconfig.
	Options  map[string]string `json:",omitempty"`
	Reserved map[string]string `json:",omitempty"`
}

// Member is one host's reference to a pool.
type Member struct {
	Name    string
	SubPool netip.Prefix `json:",omitzero"`
	// Range is the host's range if that is not a prefix; SubPool is then the largest prefix in it.
	Range netipx.IPRange `json:",omitzero"`
	Nonce string         // Nonce identifies the write that stored this entry
}

func (t *Table) at(prefix netip.Prefix) *TablePool {
	if t.Pools[prefix] == nil {
		t.Pools[prefix] = &TablePool{Hosts: map[string]Member{}}
	}
	return t.Pools[prefix]
}

// agree returns an error if a host's options differ from the pool's, and reports whether the pool
// has changed. Only the sole host of a pool can change its options. member means that the host
// already has the pool.
func (t *TablePool) agree(k space.Pool, want PoolConfig, member bool) (changed bool, err error) {
	switch {
	case len(t.Hosts) == 0:
		t.Options, t.Reserved, changed = want.Options, want.Reserved, true
	case want.Options == nil || maps.Equal(want.Options, t.Options):
	case member && len(t.Hosts) == 1:
		t.Options, changed = want.Options, true
	default:
		return false, fmt.Errorf("subnet %s in space %s: host %s has it with %s, but here it has %s; "+
			"set the same --ipam-opt on every host, or only on the first",
			k.Prefix, k.SpaceTitle(), t.names(), options.Text(t.Options), options.Text(want.Options))
	}
	return changed, nil
}

func (t *TablePool) names() string {
	var names []string
	for id, m := range t.Hosts {
		names = append(names, cmp.Or(m.Name, id))
	}
	slices.Sort(names)
	return strings.Join(names, ", ")
}

// Reserve changes the reservations of a pool for all hosts, and returns the pool's new entry in the table. f may be
// called more than once.
func (cl *Client) Reserve(ctx context.Context, k space.Pool, f func(was map[string]string) (map[string]string, error)) (agreed TablePool, err error) {
	err = cl.change(ctx, k, func(t *Table) (bool, error) {
		p := t.at(k.Prefix)
		if len(p.Hosts) == 0 {
			return false, ErrPoolGone
		}
		next, err := f(p.Reserved)
		p.Reserved = next
		agreed = *p
		return err == nil, err
	})
	return agreed, err
}

// change updates the table of a space. It calls f again if another host was quicker, or if the
// outcome of a write is unknown. f reports whether there is anything to write.
func (cl *Client) change(ctx context.Context, k space.Pool, f func(*Table) (bool, error)) error {
	unsure := false
	for {
		t, r, err := cl.readTable(ctx, k)
		if err == nil {
			changed, ferr := f(&t)
			if ferr != nil || !changed {
				return ferr
			}
			if err = cl.writeTable(ctx, t, r); errors.Is(err, store.ErrUncertain) {
				cl.doubts(t.at(k.Prefix).Hosts[cl.ID].Nonce)
			}
		}
		switch {
		case err == nil:
			return nil
		case errors.Is(err, store.ErrConflict), errors.Is(err, store.ErrExists), errors.Is(err, store.ErrNotFound):
			continue
		case errors.Is(err, store.ErrUncertain) && supervise.Sleep(ctx, pauseTime):
			unsure = true
			continue
		case unsure:
			return uncertain(err)
		}
		return err
	}
}

// readTable returns the table of a space and the record that it was read from.
func (cl *Client) readTable(ctx context.Context, k space.Pool) (Table, store.Record, error) {
	r, err := cl.store.Get(ctx, tableKey(k))
	if errors.Is(err, store.ErrNotFound) {
		return Table{Version: store.RecordVersion, Pools: map[netip.Prefix]*TablePool{}}, store.Record{Key: tableKey(k)}, nil
	}
	if err != nil {
		return Table{}, r, err
	}
	t, err := DecodeTable(r)
	return t, r, err
}

// writeTable replaces the table of a space, unless its record r has changed since it was read.
func (cl *Client) writeTable(ctx context.Context, t Table, r store.Record) error {
	for prefix, p := range t.Pools {
		if len(p.Hosts) == 0 {
			delete(t.Pools, prefix)
		}
	}
	if len(t.Pools) == 0 {
		return cl.store.Remove(ctx, r)
	}
	var err error
	if r.Value, err = amend(r.Value, t); err == nil {
		_, err = cl.store.Put(ctx, r)
	}
	return err
}

func DecodeTable(r store.Record) (t Table, err error) {
	if err = json.Unmarshal(r.Value, &t); err == nil {
		err = t.check()
	}
	if err != nil {
		return t, fmt.Errorf("record %s: %w", r.Key, err)
	}
	return t, nil
}

// maxText limits the length of the names in one record of the cluster, in bytes.
const maxText = 1024

// check returns an error if no host would write the table.
func (t Table) check() error {
	if t.Version != store.RecordVersion {
		return fmt.Errorf("version %d, but this release of weft knows only %d; use one release on all hosts", t.Version, store.RecordVersion)
	}
	for prefix, p := range t.Pools {
		if p == nil || len(p.Hosts) == 0 {
			return fmt.Errorf("no host has pool %s", prefix)
		}
		if p.Gateway.IsValid() && !prefix.Contains(p.Gateway) {
			return fmt.Errorf("gateway %s: not in pool %s", p.Gateway, prefix)
		}
		for id, m := range p.Hosts {
			if id == "" || len(id+m.Name) > maxText || strings.ContainsFunc(id+m.Name, unprintable) {
				return fmt.Errorf("host %.64q of pool %s: invalid ID or name", id, prefix)
			}
			if err := allocator.CheckRange(prefix, m.SubPool); err != nil {
				return err
			}
		}
	}
	return nil
}
