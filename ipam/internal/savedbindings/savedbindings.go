// Package savedbindings stores which address a container's name had in a network that was removed, so that the name
// gets it again in the next network with that subnet and parent. `docker compose down` removes a project's networks,
// and `up` creates new ones.
//
// An entry is a preference, not an assignment: whoever requests the address may have it.
package savedbindings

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
	"time"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/space"
)

const (
	// prefix starts the key of an entry's record. The pool, a slash and the name follow.
	prefix = "ipam/kept/"
	// tenantPrefix replaces prefix for the pools of tenants.
	tenantPrefix = "ipam/tenant-kept/"
	// DefaultTime is how long an entry lasts if the network did not have the option keep.
	DefaultTime = 30 * 24 * time.Hour
	// maxEntries limits all entries. maxAdded limits those of one removed network, so that its names do not displace
	// those of all others.
	maxEntries = 4096
	maxAdded   = 1024
)

// Store is this host's store.
type Store interface {
	List(ctx context.Context, prefix string) ([]store.Record, error)
	Write(ctx context.Context, b store.Batch) (rev uint64, err error)
}

// Entry is the address that a name had in a removed network. It is also the record.
type Entry struct {
	Version int
	Pool    space.Pool `json:"-"`
	Name    string     `json:"-"`
	Address netip.Addr
	// Parents has the LAN interfaces of weft's networks with the subnet, and "" for a network that is on no LAN. It is
	// empty if that is unknown, as for networks of other drivers.
	Parents  []string `json:",omitempty"`
	Released time.Time
	Expires  time.Time

	// id ends the record's key. It is the name, which is qualified if it has an entry for another range or parent too.
	id string
}

func (e Entry) key() string {
	start := prefix
	if e.Pool.Tenant() != "" {
		start = tenantPrefix
	}
	return start + e.Pool.String() + "/" + e.id
}

// onParent reports whether the entry is for a network on one of these parents. An unknown parent matches any.
func (e Entry) onParent(parents []string) bool {
	if len(e.Parents) == 0 || len(parents) == 0 {
		return true
	}
	return slices.ContainsFunc(parents, func(p string) bool { return slices.Contains(e.Parents, p) })
}

// canonical returns the pool under which entries are filed. The DHCP networks of one interface share their entries,
// because their spaces are numbered in the order of creation.
func canonical(k space.Pool) space.Pool {
	if link := k.DHCP(); link != "" {
		k.Space = space.Leased(link, 1)
	}
	return k
}

// Table holds all entries. It is safe for concurrent use. A change applies in memory even if its write fails.
type Table struct {
	store Store
	// writing is the lock that keeps the writes in the order of the changes. Readers do not wait for it.
	writing sync.Mutex

	mu    sync.Mutex
	pools map[space.Pool]map[string]Entry // entries by pool and id
}

// New returns an empty table. [Table.Load] reads the records.
func New(s Store) *Table { return &Table{store: s, pools: map[space.Pool]map[string]Entry{}} }

// Check returns an error if the record of an entry cannot be decoded.
func Check(r store.Record) error {
	if !strings.HasPrefix(r.Key, prefix) && !strings.HasPrefix(r.Key, tenantPrefix) {
		return nil
	}
	_, err := decode(r)
	return err
}

func decode(r store.Record) (e Entry, err error) {
	if err := store.Decode(r.Key, r.Value, &e); err != nil {
		return e, err
	}
	key := strings.TrimPrefix(r.Key, prefix)
	key = strings.TrimPrefix(key, tenantPrefix)
	slash := strings.LastIndexByte(key, '/')
	id, err := space.Parse(key[:max(slash, 0)])
	if err != nil || !id.Prefix.Contains(e.Address) {
		return e, fmt.Errorf("record %s: not a name in a pool", r.Key)
	}
	e.Pool, e.id = id.Pool, key[slash+1:]
	e.Name = allocator.Unqualified(e.id)
	return e, nil
}

// Load reads the records. It may be repeated.
func (t *Table) Load(ctx context.Context) error {
	list, err := t.store.List(ctx, prefix)
	if err != nil {
		return err
	}
	ofTenants, err := t.store.List(ctx, tenantPrefix)
	if err != nil {
		return err
	}
	list = append(list, ofTenants...)
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, r := range list {
		e, err := decode(r)
		if err != nil {
			return err
		}
		t.setLocked(e)
	}
	return nil
}

// setLocked adds or replaces an entry in memory; t.mu is held.
func (t *Table) setLocked(e Entry) {
	if t.pools[e.Pool] == nil {
		t.pools[e.Pool] = map[string]Entry{}
	}
	t.pools[e.Pool][e.id] = e
}

// removeLocked removes an entry from memory; t.mu is held.
func (t *Table) removeLocked(e Entry) {
	delete(t.pools[e.Pool], e.id)
	if len(t.pools[e.Pool]) == 0 {
		delete(t.pools, e.Pool)
	}
}

// allLocked returns all entries, also expired ones; t.mu is held.
func (t *Table) allLocked() (list []Entry) {
	for _, names := range t.pools {
		list = slices.AppendSeq(list, maps.Values(names))
	}
	return list
}

// newest splits list into the up to limit most recently released entries that have not expired, and all the others. It
// reorders list.
func newest(list []Entry, limit int, now time.Time) (stay, others []Entry) {
	slices.SortFunc(list, func(a, b Entry) int { return cmp.Or(b.Released.Compare(a.Released), cmp.Compare(a.Name, b.Name)) })
	for _, e := range list {
		if len(stay) < limit && now.Before(e.Expires) {
			stay = append(stay, e)
		} else {
			others = append(others, e)
		}
	}
	return stay, others
}

// Add adds the entries of a removed network. The same write deletes expired entries, and the oldest if there are too
// many.
func (t *Table) Add(ctx context.Context, list []Entry, now time.Time) error {
	list, _ = newest(list, maxAdded, now)
	if len(list) == 0 {
		return nil
	}
	t.writing.Lock()
	defer t.writing.Unlock()
	b, err := t.addInMemory(list, now)
	if err != nil {
		return err
	}
	_, err = t.store.Write(ctx, b)
	return err
}

// addInMemory adds entries, removes the surplus, and returns the batch that does the same on disk.
func (t *Table) addInMemory(list []Entry, now time.Time) (store.Batch, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	values := map[string][]byte{}
	for _, e := range list {
		e.Version, e.Pool = store.RecordVersion, canonical(e.Pool)
		value, err := json.Marshal(e)
		if err != nil {
			return store.Batch{}, err
		}
		e.id = e.Name
		if other := t.pools[e.Pool][e.Name]; now.Before(other.Expires) && other.Address != e.Address {
			e.id = allocator.Qualified(e.Name, e.Address)
		}
		values[e.key()] = value
		t.setLocked(e)
	}
	var b store.Batch
	_, surplus := newest(t.allLocked(), maxEntries, now)
	for _, e := range surplus {
		t.removeLocked(e)
		delete(values, e.key())
		b.Delete = append(b.Delete, e.key())
	}
	for key, value := range values {
		b.Set = append(b.Set, store.Record{Key: key, Value: value})
	}
	return b, nil
}

// Delete deletes entries that [Table.In] or [Table.List] returned.
func (t *Table) Delete(ctx context.Context, list ...Entry) error {
	t.writing.Lock()
	defer t.writing.Unlock()
	var b store.Batch
	t.mu.Lock()
	for _, e := range list {
		t.removeLocked(e)
		b.Delete = append(b.Delete, e.key())
	}
	t.mu.Unlock()
	_, err := t.store.Write(ctx, b)
	return err
}

// Parents returns the parents that the entries for a pool name.
func (t *Table) Parents(k space.Pool) (list []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, e := range t.pools[canonical(k)] {
		list = append(list, e.Parents...)
	}
	slices.Sort(list)
	return slices.Compact(list)
}

// In returns the entries, except expired ones, for a pool whose networks have these parents.
func (t *Table) In(k space.Pool, parents []string, now time.Time) (list []Entry) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, e := range t.pools[canonical(k)] {
		if now.Before(e.Expires) && e.onParent(parents) {
			list = append(list, e)
		}
	}
	return list
}

// List returns all entries, except expired ones, in order of name and address.
func (t *Table) List(now time.Time) []Entry {
	t.mu.Lock()
	defer t.mu.Unlock()
	list := slices.DeleteFunc(t.allLocked(), func(e Entry) bool { return !now.Before(e.Expires) })
	slices.SortFunc(list, func(a, b Entry) int {
		return cmp.Or(cmp.Compare(a.Name, b.Name), a.Address.Compare(b.Address), cmp.Compare(a.Pool.Space, b.Pool.Space))
	})
	return list
}

// KeyPrefixes returns the prefixes of this package's keys in the host's store.
func KeyPrefixes() []string { return []string{prefix, tenantPrefix} }
