// Package pins stores the addresses of `weft address pin`. Docker records which container has such an address, and
// requests it explicitly. A pin keeps it from all other requests, and outlives its network.
package pins

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/space"
)

// prefix starts the key of a record. The pool, a slash and the address follow.
const prefix = "ipam/pinned/"

// Store is this host's store.
type Store interface {
	List(ctx context.Context, prefix string) ([]store.Record, error)
	Write(ctx context.Context, b store.Batch) (rev uint64, err error)
}

// Pin is a pinned address. It is also the record.
type Pin struct {
	Version int
	Pool    space.Pool `json:"-"`
	Address netip.Addr `json:"-"`
	Name    string     // the container's name at the time of the command; it identifies nothing
	// Manual means that the user, not the command, has given Docker the address.
	Manual bool `json:",omitempty"`
	// MAC is the container's MAC address, if the address is not leased.
	MAC [6]byte `json:",omitzero"`
	// Client is the DHCP client that had leased the address, and ClientKey the key from which it was derived.
	Client    dhcp.Identity `json:",omitzero"`
	ClientKey string        `json:",omitempty"`
}

func (p Pin) key() string { return prefix + p.Pool.String() + "/" + p.Address.String() }

// canonical returns the pool under which pins are filed. The DHCP networks of one interface share their pins.
func canonical(k space.Pool) space.Pool {
	if link := k.DHCP(); link != "" {
		k.Space = space.Leased(link, 1)
	}
	return k
}

// Table holds all pins. It is safe for concurrent use. A change applies only if its write succeeds.
type Table struct {
	store    Store
	sameLink func(a, b string) bool
	writing  sync.Mutex // keeps the writes in the order of the changes; readers do not wait for it

	mu    sync.Mutex
	pools map[space.Pool]map[netip.Addr]Pin // the inner maps are replaced, never changed
}

// New returns an empty table. [Table.Load] reads the records. sameLink reports whether two pools' names for their
// links mean one link, which has been renamed.
func New(s Store, sameLink func(a, b string) bool) *Table {
	return &Table{store: s, sameLink: sameLink, pools: map[space.Pool]map[netip.Addr]Pin{}}
}

// Check returns an error if a record of this package cannot be decoded.
func Check(r store.Record) error {
	if !strings.HasPrefix(r.Key, prefix) {
		return nil
	}
	_, err := decode(r)
	return err
}

func decode(r store.Record) (p Pin, err error) {
	if err := store.Decode(r.Key, r.Value, &p); err != nil {
		return p, err
	}
	key := strings.TrimPrefix(r.Key, prefix)
	slash := strings.LastIndexByte(key, '/')
	id, errPool := space.Parse(key[:max(slash, 0)])
	a, errAddress := netip.ParseAddr(key[slash+1:])
	if errPool != nil || errAddress != nil {
		return p, fmt.Errorf("record %s: not an address in a pool", r.Key)
	}
	p.Pool, p.Address = id.Pool, a
	return p, nil
}

// Load reads the records. It may be repeated.
func (t *Table) Load(ctx context.Context) error {
	list, err := t.store.List(ctx, prefix)
	if err != nil {
		return err
	}
	for _, r := range list {
		p, err := decode(r)
		if err != nil {
			return err
		}
		t.update(p.Pool, func(m map[netip.Addr]Pin) { m[p.Address] = p })
	}
	return nil
}

// update replaces the pins of a pool with a changed copy.
func (t *Table) update(k space.Pool, change func(map[netip.Addr]Pin)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	next := map[netip.Addr]Pin{}
	maps.Copy(next, t.pools[k])
	change(next)
	t.pools[k] = next
}

// Put adds or replaces a pin.
func (t *Table) Put(ctx context.Context, p Pin) error {
	p.Version, p.Pool = store.RecordVersion, canonical(p.Pool)
	value, err := json.Marshal(p)
	if err != nil {
		return err
	}
	t.writing.Lock()
	defer t.writing.Unlock()
	if _, err := t.store.Write(ctx, store.Batch{Set: []store.Record{{Key: p.key(), Value: value}}}); err != nil {
		return err
	}
	t.update(p.Pool, func(m map[netip.Addr]Pin) { m[p.Address] = p })
	return nil
}

// Delete deletes a pin that the table has returned.
func (t *Table) Delete(ctx context.Context, p Pin) error {
	t.writing.Lock()
	defer t.writing.Unlock()
	if _, err := t.store.Write(ctx, store.Batch{Delete: []string{p.key()}}); err != nil {
		return err
	}
	t.update(p.Pool, func(m map[netip.Addr]Pin) { delete(m, p.Address) })
	return nil
}

// In returns the pins of a pool, also those under another name of its link. The caller must not change the map.
func (t *Table) In(k space.Pool) map[netip.Addr]Pin {
	t.mu.Lock()
	defer t.mu.Unlock()
	k = canonical(k)
	all := t.pools[k]
	for other, pins := range t.pools {
		if len(pins) > 0 && other.Prefix == k.Prefix && other.DHCP() != k.DHCP() && t.sameLink(k.DHCP(), other.DHCP()) {
			merged := maps.Clone(pins)
			maps.Copy(merged, all)
			all = merged
		}
	}
	return all
}

// List returns all pins, in order of name and address.
func (t *Table) List() (list []Pin) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, pins := range t.pools {
		list = slices.AppendSeq(list, maps.Values(pins))
	}
	slices.SortFunc(list, func(a, b Pin) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), a.Address.Compare(b.Address), cmp.Compare(a.Pool.Space, b.Pool.Space))
	})
	return list
}

// KeyPrefixes returns the prefixes of this package's keys in the host's store.
func KeyPrefixes() []string { return []string{prefix} }
