// Package lastgroups stores the policy groups with which each container name last started, for the time when it returns
// without its endpoint options.
package lastgroups

import (
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weftnet/weft/internal/generatedname"
	"github.com/weftnet/weft/internal/store"
)

// The name comes from the address request, so the rules hold from the first packet. Docker's socket would tell it too
// late. Portainer and Compose use their temporary names only for containers that do not run.
//
// Groups are stored for each name and network, because a container may have none on its second network. Names do not
// expire; above the limit, those without groups go first, then generated ones.
//
// A recreated network has another ID, and often another subnet. A name that is new on a network inherits from those of
// its networks that were last removed. If some had the same default and named the same groups in their rules, only they
// count. Otherwise all do, except that a network with another default must name one of the groups. So two such networks
// that look alike pass their groups to each other, which only closes paths. Groups that no network has inherited stay
// when further networks are removed. On a new network with another default and no rule for them, they are former groups
// beside that default, so that a later deny finds them.

const (
	// Prefix begins the key of a record. The container's name follows.
	Prefix = "last-groups/"
	// maxNames limits the records, because Docker does not say which containers are removed.
	maxNames = 4096
)

// Store is this host's durable store.
type Store interface {
	List(ctx context.Context, prefix string) ([]store.Record, error)
	Set(ctx context.Context, key string, value []byte) error
	Delete(ctx context.Context, key string) error
}

// Table holds the last groups of one host's containers. It is safe for concurrent use.
type Table struct {
	store      Store
	hasNetwork func(id string) bool

	mu    sync.Mutex // mu guards names. It is held while hasNetwork takes the driver's lock.
	names map[string]history
}

// New returns an empty table; [Table.Load] reads the records.
func New(s Store, hasNetwork func(id string) bool) *Table {
	return &Table{store: s, hasNetwork: hasNetwork, names: map[string]history{}}
}

// CheckRecords returns an error if a record cannot be decoded.
func CheckRecords(ctx context.Context, s Store) error { return New(s, nil).Load(ctx) }

// Load reads the records.
func (t *Table) Load(ctx context.Context) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	list, err := t.store.List(ctx, Prefix)
	if err != nil {
		return err
	}
	for _, r := range list {
		var h history
		if err := store.Decode(r.Key, r.Value, &h); err != nil {
			return err
		}
		t.names[strings.TrimPrefix(r.Key, Prefix)] = h
	}
	return nil
}

// Join records that a container joins a network with the groups of its option, and returns them. If there are none, it
// returns the name's last groups. These include the network's default if they are from a network that looked different.
func (t *Table) Join(ctx context.Context, name string, n Network, groups []string, now time.Time) ([]string, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	h := t.names[name].withoutRemovedNetworks(t.hasNetwork)
	if len(groups) == 0 {
		groups = h.groupsOn(n)
		if !n.usesGroups() {
			return groups, nil
		}
		// The network has another default and no rule for the stray groups, but it may get one. Nothing is recorded, so that
		// it may still replace theirs.
		if stray := h.strayGroups(n); len(groups) == 0 && len(stray) > 0 && !h.hadLookalike(n) {
			return slices.Concat(n.Defaults, stray), nil
		}
	}
	h.Version = store.RecordVersion
	h.Started = now.UTC().Truncate(24 * time.Hour) // Most restarts then write nothing.
	h.Current[n.ID] = membership{Network: n, Groups: groups}
	if err := t.saveLocked(ctx, name, h); err != nil {
		return nil, fmt.Errorf("record the groups of %s: %w", name, err)
	}
	return groups, nil
}

// saveLocked writes the record of a name, if it has changed.
// The caller holds t.mu.
func (t *Table) saveLocked(ctx context.Context, name string, h history) error {
	before, known := t.names[name]
	if reflect.DeepEqual(before, h) {
		return nil
	}
	if !known && len(t.names) >= maxNames {
		if err := t.evictLocked(ctx); err != nil {
			return err
		}
	}
	value, err := json.Marshal(h)
	if err != nil {
		return err
	}
	if err := t.store.Set(ctx, Prefix+name, value); err != nil {
		return err
	}
	t.names[name] = h
	return nil
}

// evictLocked deletes one record.
// The caller holds t.mu.
func (t *Table) evictLocked(ctx context.Context) error {
	var first string
	for name := range t.names {
		if first == "" || t.evictsBeforeLocked(name, first) {
			first = name
		}
	}
	if err := t.store.Delete(ctx, Prefix+first); err != nil {
		return err
	}
	delete(t.names, first)
	return nil
}

// evictsBeforeLocked orders names for eviction: first those without groups, then those that Docker or Compose has generated,
// then by their last start.
// The caller holds t.mu.
func (t *Table) evictsBeforeLocked(a, b string) bool {
	if grouped := t.names[a].hasGroups(); grouped != t.names[b].hasGroups() {
		return !grouped
	}
	if generated := generatedname.Match(a); generated != generatedname.Match(b) {
		return generated
	}
	return t.names[a].Started.Before(t.names[b].Started)
}
