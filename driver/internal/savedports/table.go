// Package savedports stores the ports of `weft publish`, and decides where they may open. It opens nothing.
//
// Names and subnets get reused, so they only offer a port to a container: networks save mappings by container name,
// and these records outlive their network for a while. Whether an offered port opens is decided by its grant, which
// lists the networks on which the port has been open.
package savedports

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weftnet/weft/driver/publish"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/store"
)

// rollbackTime limits the writes that undo a failed command.
const rollbackTime = 5 * time.Second

// Store is this host's durable store.
type Store interface {
	List(ctx context.Context, prefix string) ([]store.Record, error)
	Set(ctx context.Context, key string, value []byte) error
	Delete(ctx context.Context, key string) error
}

// Network is an existing network.
type Network struct {
	record.Network
	Scope   string // the tenant and the LAN's interface
	OnLAN   bool
	OwnIPAM bool // OwnIPAM is set if the subnets come from weft's IPAM.
}

// Networks has all existing networks by ID.
type Networks map[string]Network

// Table holds the ports of one host. It is safe for concurrent use. Methods without a context take no lock.
type Table struct {
	store       Store
	now         func() time.Time
	hasEndpoint func(id string) bool

	// state is atomic so that readers never wait for the disk. Writers hold mu. They replace the state, and never modify it.
	state atomic.Pointer[state]

	mu     sync.Mutex        // mu admits one writer, and guards stored.
	stored map[string]string // the store's records; "" after a write whose outcome is unknown
}

// state has the contents of all records.
type state struct {
	saved   map[string]map[string][]record.Mapping // the ports of existing networks, by network ID and container name
	removed map[string]record.RemovedNetworkPorts  // the ports of removed networks, by store key
	grants  map[string][]*grant                    // by container name
	fixed   map[string][]netip.Prefix              // the subnets that the user wrote, by network ID
}

// New returns an empty table; [Table.Load] reads the records. Methods with a context call hasEndpoint.
func New(s Store, now func() time.Time, hasEndpoint func(id string) bool) *Table {
	t := &Table{store: s, now: now, hasEndpoint: hasEndpoint, stored: map[string]string{}}
	t.state.Store(newState())
	return t
}

func newState() *state {
	return &state{
		saved: map[string]map[string][]record.Mapping{}, removed: map[string]record.RemovedNetworkPorts{},
		grants: map[string][]*grant{}, fixed: map[string][]netip.Prefix{},
	}
}

func (s *state) clone() *state {
	c := newState()
	maps.Copy(c.removed, s.removed)
	maps.Copy(c.fixed, s.fixed)
	for id, names := range s.saved {
		c.saved[id] = maps.Clone(names)
	}
	for name, list := range s.grants {
		for _, g := range list {
			c.grants[name] = append(c.grants[name], g.clone())
		}
	}
	return c
}

// update makes a change that applies in memory even if a write fails. The next change repeats such a write.
func (t *Table) update(ctx context.Context, change func(*state)) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.updateLocked(ctx, change)
}

// updateOrRollBack makes a change, and undoes it if a write fails.
func (t *Table) updateOrRollBack(ctx context.Context, change func(*state)) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	before := t.state.Load()
	err := t.updateLocked(ctx, change)
	if err == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), rollbackTime)
	defer cancel()
	if undoErr := t.commitLocked(ctx, before); undoErr != nil {
		return fmt.Errorf("%w; then %w", err, undoErr)
	}
	return err
}

// updateLocked deletes unused grants in a second step, so that a crash leaves no saved port without its grant.
// The caller holds t.mu.
func (t *Table) updateLocked(ctx context.Context, change func(*state)) error {
	s := t.state.Load().clone()
	change(s)
	for _, g := range s.allGrants() {
		maps.DeleteFunc(g.Endpoints, func(id string, _ bool) bool { return !t.hasEndpoint(id) })
	}
	if err := t.commitLocked(ctx, s); err != nil {
		return err
	}
	s = s.clone()
	s.pruneGrants()
	return t.commitLocked(ctx, s)
}

// pruneGrants deletes the grants of ports that no endpoint has and no network has saved.
func (s *state) pruneGrants() {
	saved := s.portsByName()
	for name, list := range s.grants {
		s.grants[name] = slices.DeleteFunc(list, func(g *grant) bool {
			return len(g.Endpoints) == 0 && !slices.Contains(saved[name], g.Mapping)
		})
		if len(s.grants[name]) == 0 {
			delete(s.grants, name)
		}
	}
}

// portsByName returns the mappings that existing and removed networks have saved.
func (s *state) portsByName() map[string][]record.Mapping {
	all := map[string][]record.Mapping{}
	for _, names := range s.saved {
		for name, list := range names {
			all[name] = publish.Merge(all[name], list)
		}
	}
	for _, k := range s.removed {
		all[k.Name] = publish.Merge(all[k.Name], k.Ports)
	}
	return all
}
