// Package savedpolicy saves a policy of `weft policy set` when its network is removed, as by `docker compose down`, and
// finds the network that replaces it. It applies no policy.
//
// Docker tells a plugin no network's name. A subnet that the user chose and the names of containers are only hints,
// because another project can have them too. So a saved policy returns only where it opens nothing.
package savedpolicy

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/store"
)

// A network that did not exist at the removal is the successor in two cases.
//
// At CreateNetwork, if it is the first with the same ID in a swarm, the same vni, or a subnet that the user chose for
// both. An automatic subnet never counts, because the next project gets it.
//
// At CreateEndpoint, if one of the names joins it. Compose creates all networks first, so after that only those count
// that existed then and had no containers. Names that went on running after the removal, such as a shared proxy's,
// count only if there are no others.
//
// If the name had further networks that are gone too, their options tell them apart. Otherwise weft refuses the
// container until another has shown which network is the successor. Restoring the policy on both would cut off a
// network that the user left open.
//
// A policy does not return where egress=engine would bypass it. So GwAllocCheck asks for a gateway address if the
// overlay's vni has a saved policy. `weft network update` writes the policy into the options, and hands the record over
// to the new network.
//
// A swarm removes a network from a node with its last task. The node then advertises the policy under a hash of the
// network's ID, without a port, for its last 64 such networks. A node that creates the network asks for that if no
// other node has it.
//
// A restored policy keeps its timestamp, so a later one of another host wins. Hosts that have only their options follow
// it, so it must also allow nothing that those forbid. A record goes once its names and its subnet have returned, or
// the user sets a policy on a network of the same name.

const (
	// Prefix begins the key of a record. The network's ID and the time of its creation follow.
	Prefix = "saved-policy/"
	// maxRemoved limits the records of removed networks. They do not expire, because that would open paths.
	maxRemoved = 1024
	// maxSwarmOverlays limits the policies that a node advertises. It never learns that a swarm has removed a network for good.
	maxSwarmOverlays = 64
	// maxContainers limits the names in one record, because Docker does not say which containers are removed.
	maxContainers = 1024
)

// Store is this host's durable store.
type Store interface {
	List(ctx context.Context, prefix string) ([]store.Record, error)
	Set(ctx context.Context, key string, value []byte) error
	Delete(ctx context.Context, key string) error
}

// entry is the record of a network that has or had a policy of `weft policy set`.
type entry struct {
	Version int
	Name    string `json:",omitempty"` // the network's name in Docker
	Project string `json:",omitempty"` // its Compose project
	// SubnetsChosen is set if the subnets are outside all ranges from which another IPAM than weft's may choose.
	SubnetsChosen bool `json:",omitempty"`
	Fingerprint   fingerprint
	Containers    map[string]container `json:",omitempty"` // by the result of containerKey
	Removed       *removal             `json:",omitempty"`
}

// container is a name that ran under a policy.
type container struct {
	// Others has its other networks, by key. Their successors must not get the policy.
	Others map[string]fingerprint `json:",omitempty"`
	// Returned is set once it has joined a network that is newer than the removal. From then on, only those in Unvisited
	// can be the successor: Compose creates all networks before it starts a container.
	Returned  bool     `json:",omitempty"`
	Unvisited []string `json:",omitempty"`
}

// removal has what an entry needs once its network is gone.
type removal struct {
	Time      time.Time
	Policy    string
	PolicySet uint64
	Mode      string
	Scope     string         `json:",omitempty"`
	VNI       uint32         `json:",omitempty"` // the option vni
	Subnets   []netip.Prefix `json:",omitempty"` // only those that the user chose
	Beside    []string       `json:",omitempty"` // the keys of the networks that existed at the time
	Successor string         `json:",omitempty"` // the key of the network that has replaced it
}

// Table holds the saved policies of one host. It is safe for concurrent use.
type Table struct {
	store Store

	mu      sync.Mutex       // mu guards entries. An entry is replaced, and never modified.
	entries map[string]entry // by the network's key
}

// New returns an empty table; [Table.Load] reads the records.
func New(s Store) *Table { return &Table{store: s, entries: map[string]entry{}} }

// CheckRecords returns an error if a record cannot be decoded.
func CheckRecords(ctx context.Context, s Store) error { return New(s).Load(ctx) }

// Load reads the records.
func (t *Table) Load(ctx context.Context) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	list, err := t.store.List(ctx, Prefix)
	if err != nil {
		return err
	}
	for _, r := range list {
		var e entry
		if err := store.Decode(r.Key, r.Value, &e); err != nil {
			return err
		}
		t.entries[strings.TrimPrefix(r.Key, Prefix)] = e
	}
	return nil
}

// clone returns a copy that may be modified.
func (e entry) clone() entry {
	containers := map[string]container{}
	for name, c := range e.Containers {
		containers[name] = container{Others: maps.Clone(c.Others), Returned: c.Returned, Unvisited: slices.Clone(c.Unvisited)}
	}
	e.Containers = containers
	if e.Removed != nil {
		e.Removed = new(*e.Removed)
	}
	return e
}

// saveLocked writes an entry, if it has changed.
// The caller holds t.mu.
func (t *Table) saveLocked(ctx context.Context, key string, e entry) error {
	e.Version = store.RecordVersion
	value, err := json.Marshal(e)
	if err != nil {
		return err
	}
	if before, err := json.Marshal(t.entries[key]); err == nil && slices.Equal(before, value) {
		return nil
	}
	if err := t.store.Set(ctx, Prefix+key, value); err != nil {
		return fmt.Errorf("save the policy of `weft policy set`: %w", err)
	}
	t.entries[key] = e
	return nil
}

// deleteLocked deletes an entry, if it exists.
// The caller holds t.mu.
func (t *Table) deleteLocked(ctx context.Context, key string) error {
	if _, exists := t.entries[key]; !exists {
		return nil
	}
	if err := t.store.Delete(ctx, Prefix+key); err != nil {
		return err
	}
	delete(t.entries, key)
	return nil
}

// removedLocked returns the keys of the removed networks, the last one first.
// The caller holds t.mu.
func (t *Table) removedLocked() (keys []string) {
	for key, e := range t.entries {
		if e.Removed != nil {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	slices.SortStableFunc(keys, func(a, b string) int { return t.entries[b].Removed.Time.Compare(t.entries[a].Removed.Time) })
	return keys
}

// Prune deletes the entries that can no longer find a successor, and the oldest if there are too many.
func (t *Table) Prune(ctx context.Context, all Networks) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.pruneLocked(ctx, all)
}

// pruneLocked is [Table.Prune].
// The caller holds t.mu.
func (t *Table) pruneLocked(ctx context.Context, all Networks) error {
	for key, e := range t.entries {
		if all.has(key) || e.awaitsSuccessor(key, all) {
			continue
		}
		if err := t.deleteLocked(ctx, key); err != nil {
			return err
		}
	}
	removed := t.removedLocked()
	for _, key := range removed[min(len(removed), maxRemoved):] {
		if err := t.deleteLocked(ctx, key); err != nil {
			return err
		}
	}
	return nil
}

// Forget deletes the policies of the removed networks that a word names, and reports whether there were any.
func (t *Table) Forget(ctx context.Context, word string) (found bool, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, key := range t.removedLocked() {
		if word != t.entries[key].Name && word != record.Short(idOf(key)) {
			continue
		}
		if err := t.deleteLocked(ctx, key); err != nil {
			return found, err
		}
		found = true
	}
	return found, nil
}
