// Package storedpolicy keeps the policies of `weft policy set` by name, so that they outlive their networks. It applies
// no policy.
//
// A network gets a stored policy only if its option policy_name names it, or if it is the same network of a swarm.
// Docker tells a plugin nothing else that identifies a network. The policy of any other network is stored under that
// network's name in Docker. After the network's removal it waits: containers that may need it are refused, until the user
// names it or forgets it.
//
// Docker removes a network even if DeleteNetwork fails. So each change is stored at once, and nothing depends on that call.
package storedpolicy

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/store"
)

const (
	// Prefix begins the key of a record. The policy's name follows.
	Prefix = "policy/"
	// swarmPrefix begins the name for the policy of a swarm's network. Its ID follows. No user can choose such a name.
	swarmPrefix = "swarm/"
	// WaitTime is how long the policy of a network without policy_name outlives it.
	WaitTime = 30 * 24 * time.Hour
	// maxSwarmNetworks limits the policies of networks that have left this node. It never learns that a swarm has removed
	// a network for good.
	maxSwarmNetworks = 1024
	// maxAdvertised limits how many of these a node offers the others.
	maxAdvertised = 64
)

// Store is this host's durable store.
type Store interface {
	List(ctx context.Context, prefix string) ([]store.Record, error)
	Set(ctx context.Context, key string, value []byte) error
	Delete(ctx context.Context, key string) error
}

// entry is the record of a stored policy.
type entry struct {
	Version  int
	Policy   string
	Set      uint64
	Released bool `json:",omitempty"` // only for a swarm's network; see [record.PolicyChange]
	// Network is the ID of the last network that had the policy, and VNI its option vni.
	Network string `json:",omitempty"`
	VNI     uint32 `json:",omitempty"`
	// Removed is when that network was removed, or when weft began to doubt that Docker has it.
	Removed time.Time `json:",omitzero"`
	// Unnamed is set if the network lacks the option policy_name, and is not a swarm's.
	Unnamed *unnamed `json:",omitempty"`
}

func (e entry) change(name string) (record.PolicyChange, error) {
	p, err := policy.Parse(e.Policy)
	if err != nil {
		return record.PolicyChange{}, fmt.Errorf("stored policy %s: %w", name, err)
	}
	c := record.PolicyChange{Policy: p, Set: e.Set, Released: e.Released, Name: name}
	if e.Unnamed != nil {
		c.Project = e.Unnamed.Project
	}
	return c, nil
}

// expires returns when the entry is deleted, or the zero Time if it stays.
func (e entry) expires() time.Time {
	if e.Unnamed == nil || e.Removed.IsZero() {
		return time.Time{}
	}
	return e.Removed.Add(WaitTime)
}

// Table holds the stored policies of one host. It is safe for concurrent use.
type Table struct {
	store Store
	now   func() time.Time

	// writing is held from reading an entry until it is written back. It comes before mu.
	writing sync.Mutex

	mu      sync.Mutex       // mu guards entries, and is not held during a write. An entry is replaced, and never modified.
	entries map[string]entry // by name
}

// New returns an empty table; [Table.Load] reads the records.
func New(s Store, now func() time.Time) *Table {
	return &Table{store: s, now: now, entries: map[string]entry{}}
}

// CheckRecords returns an error if a record cannot be decoded.
func CheckRecords(ctx context.Context, s Store) error { return New(s, time.Now).Load(ctx) }

// Load reads the records.
func (t *Table) Load(ctx context.Context) error {
	list, err := t.store.List(ctx, Prefix)
	if err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, r := range list {
		var e entry
		if err := store.Decode(r.Key, r.Value, &e); err != nil {
			return err
		}
		t.entries[strings.TrimPrefix(r.Key, Prefix)] = e
	}
	return nil
}

// named is an entry with its name.
type named struct {
	name string
	entry
}

// matching returns the entries that a function selects, sorted by name. It leaves out those that have expired.
func (t *Table) matching(selects func(named) bool) (list []named) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for name, e := range t.entries {
		if x := (named{name, e}); selects(x) && !t.hasExpired(e) {
			list = append(list, x)
		}
	}
	slices.SortFunc(list, func(a, b named) int { return strings.Compare(a.name, b.name) })
	return list
}

func (t *Table) get(name string) (e entry, found bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	e, found = t.entries[name]
	if t.hasExpired(e) {
		return entry{}, false
	}
	return e, found
}

func (t *Table) hasExpired(e entry) bool {
	end := e.expires()
	return !end.IsZero() && !t.now().Before(end)
}

// saveLocked writes an entry, if it has changed.
// The caller holds t.writing.
func (t *Table) saveLocked(ctx context.Context, name string, e entry) error {
	e.Version = store.RecordVersion
	if before, found := t.get(name); found && record.Equal(before, e) {
		return nil
	}
	if err := t.write(ctx, name, e); err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.entries[name] = e
	return nil
}

func (t *Table) write(ctx context.Context, name string, e entry) error {
	value, err := json.Marshal(e)
	if err == nil {
		err = t.store.Set(ctx, Prefix+name, value)
	}
	if err != nil {
		return fmt.Errorf("store the policy %s: %w", name, err)
	}
	return nil
}

// The caller holds t.writing.
func (t *Table) deleteLocked(ctx context.Context, name string) error {
	if err := t.store.Delete(ctx, Prefix+name); err != nil {
		return fmt.Errorf("delete the policy %s: %w", name, err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.entries, name)
	return nil
}

// pruneLocked deletes the entries that have expired, and the oldest of a swarm if there are too many.
// The caller holds t.writing.
func (t *Table) pruneLocked(ctx context.Context) error {
	t.mu.Lock()
	unwanted := maps.Clone(t.entries)
	t.mu.Unlock()
	maps.DeleteFunc(unwanted, func(_ string, e entry) bool { return !t.hasExpired(e) })
	left := t.leftBySwarm()
	for _, x := range left[min(len(left), maxSwarmNetworks):] {
		unwanted[x.name] = x.entry
	}
	for name := range unwanted {
		if err := t.deleteLocked(ctx, name); err != nil {
			return err
		}
	}
	return nil
}

// leftBySwarm returns the entries of the networks that a swarm has removed from this node, the last one first.
func (t *Table) leftBySwarm() []named {
	list := t.matching(func(x named) bool { return strings.HasPrefix(x.name, swarmPrefix) && !x.Removed.IsZero() })
	slices.SortStableFunc(list, func(a, b named) int { return b.Removed.Compare(a.Removed) })
	return list
}

// OfSwarmOverlays returns the ID and the policy of a swarm's overlays that have left this node, the last one first.
func (t *Table) OfSwarmOverlays() (list []record.Network) {
	for _, x := range t.leftBySwarm() {
		c, err := x.change("")
		if err == nil && x.VNI != 0 && len(list) < maxAdvertised {
			n := record.Network{ID: x.Network}
			n.ChangePolicy(c)
			list = append(list, n)
		}
	}
	return list
}

// Put stores a policy that no network of this host has. If the policy waits, it goes on waiting.
func (t *Table) Put(ctx context.Context, name string, p policy.Policy, set uint64) error {
	if _, err := record.ParsePolicyName(name); err != nil {
		return err
	}
	t.writing.Lock()
	defer t.writing.Unlock()
	e, _ := t.get(name)
	e.Policy, e.Set = p.String(), set
	return t.saveLocked(ctx, name, e)
}

// Forget deletes a policy, if there is one of that name.
func (t *Table) Forget(ctx context.Context, name string) error {
	t.writing.Lock()
	defer t.writing.Unlock()
	return t.deleteLocked(ctx, name)
}

// List returns the policies that users can name, sorted.
func (t *Table) List() []status.StoredPolicy {
	list := []status.StoredPolicy{}
	for _, x := range t.matching(func(x named) bool { return !strings.HasPrefix(x.name, swarmPrefix) }) {
		shown := status.StoredPolicy{Name: x.name, Policy: x.Policy, Network: x.Network, Expires: x.expires()}
		shown.InUse = x.Network != "" && x.Removed.IsZero()
		shown.Waits = !shown.Expires.IsZero() && x.closesSomething()
		shown.RefusesContainers = shown.Waits && x.mayRefuse()
		list = append(list, shown)
	}
	return list
}
