package divided

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/internal/records"
	"github.com/weftnet/weft/ipam/space"
)

// Peers reaches the other hosts of a cluster.
type Peers interface {
	// Hosts returns the names of the reachable hosts by ID, and the names of expected hosts that are missing. It
	// returns an error if another host has this host's ID, or if this host cannot contact other hosts at all.
	Hosts() (names map[string]string, missing []string, err error)
	// Stranger returns why a missing host is running but is not a cluster member, and what to do. It returns "" for any
	// other host.
	Stranger(missing string) string
	// ReachableSince returns since when other hosts can connect to this one. On a slow host, that is long after its start.
	ReachableSince() time.Time
	// Ask sends a request to a host and returns its response.
	Ask(ctx context.Context, host string, request []byte) (response []byte, err error)
}

// noPeers implements Peers for a host without peers, which may still have pools that it divided earlier.
type noPeers struct{}

func (noPeers) Hosts() (map[string]string, []string, error) {
	return nil, nil, errors.New("this address space is divided between PEERS, which is not set on this host; set it, or create the network again")
}

func (noPeers) Stranger(string) string { return "" }

func (noPeers) ReachableSince() time.Time { return time.Time{} }

func (noPeers) Ask(context.Context, string, []byte) ([]byte, error) {
	return nil, errors.New("there are no other hosts")
}

// Config holds the dependencies of a Manager.
type Config struct {
	ID, Name string        // this host's ID and host name
	Peers    Peers         // the connection to the other hosts; nil if this host has no peers
	Store    records.Store // the store for the records of the ledgers
	Boot     records.Store // a store that a reboot empties; if nil, the confirmation of a record ends with the process
	// Has reports whether this host has a network with the pool.
	Has func(space.Pool) bool
	// Auxiliary reports whether an address is set aside by a network with the pool (--aux-address).
	Auxiliary func(space.Pool, netip.Addr) bool
	// SavedBindings returns the addresses of this host's saved bindings in the pool. It may be nil.
	// It may be called with the pool locked.
	SavedBindings func(space.Pool) []netip.Addr
	// Overlap returns another subnet that this host has in the same space and that overlaps the pool's.
	Overlap func(space.Pool) (subnet netip.Prefix, ok bool)
	// OwnershipChanged is called when [Ledger.Ownership] may have other results. It must not block, and may be nil.
	OwnershipChanged func()
	Log              logrus.FieldLogger
}

// Manager is this host's side of all divided address spaces. It is safe for concurrent use.
type Manager struct {
	Config
	// MinHosts makes shares as small as in a cluster of that size. It must not change once the Manager is in use.
	MinHosts int
	// Hello is how long hosts that have just started wait for each other. It must not change once the Manager is in
	// use.
	Hello   time.Duration
	spread  chan struct{} // spread signals that a ledger has to be announced; it has capacity 1
	started time.Time     // the time at which Load read the ledgers

	mu       sync.Mutex
	ledgers  map[space.Pool]*Ledger
	limiters map[string]*limiter // the rate limiters by the ID of the destination host
}

// New returns a host without ledgers; Load reads them.
func New(c Config) *Manager {
	if c.Peers == nil {
		c.Peers = noPeers{}
	}
	return &Manager{Config: c, Hello: helloTime, ledgers: map[space.Pool]*Ledger{}, limiters: map[string]*limiter{}, spread: make(chan struct{}, 1)}
}

// Ledger returns the ledger of a pool, which is empty if there was none.
func (m *Manager) Ledger(k space.Pool) *Ledger {
	m.mu.Lock()
	defer m.mu.Unlock()
	l := m.ledgers[k]
	if l == nil {
		l = &Ledger{in: m, key: k, host: m.ID, unreachable: map[string]bool{}, disagree: map[string]string{}, savedBy: map[string][]netip.Addr{},
			writing: make(chan struct{}, 1), asking: make(chan struct{}, 1), comparing: make(chan struct{}, 1), merged: map[string]bool{}}
		m.ledgers[k] = l
	}
	return l
}

// Check returns an error if a later release wrote the record of a ledger. A damaged record counts as lost; see Load.
func Check(r store.Record) error {
	if strings.HasPrefix(r.Key, ledgerKeys) {
		if err := store.Decode(r.Key, r.Value, new(ledgerRecord)); errors.Is(err, store.ErrLater) {
			return err
		}
	}
	return nil
}

// Load reads the records of all ledgers. An invalid record counts as lost: the next request for an address queries the
// other hosts.
func (m *Manager) Load(ctx context.Context) error {
	m.started = time.Now()
	list, err := m.Store.List(ctx, ledgerKeys)
	if err != nil {
		return err
	}
	for _, r := range list {
		var h ledgerRecord
		id, err := space.Parse(strings.TrimPrefix(r.Key, ledgerKeys))
		if err == nil {
			err = store.Decode(r.Key, r.Value, &h)
		}
		if err == nil {
			err = h.Map.Check()
		}
		if err == nil && (!id.Divided() || h.Map.Subnet != id.Prefix) {
			err = fmt.Errorf("record %s: does not belong to a divided pool", r.Key)
		}
		if err != nil {
			m.Log.WithError(err).Warn("the blocks of an address space cannot be read; the next request for one of its addresses asks the other hosts")
			continue
		}
		l := m.Ledger(id.Pool)
		l.mu.Lock()
		l.now, l.saved, l.sum = h, h, sum(r.Value)
		l.settleLocked()
		l.mu.Unlock()
	}
	if m.Boot == nil {
		return nil
	}
	if list, err = m.Boot.List(ctx, ledgerKeys); err != nil {
		return err
	}
	for _, r := range list {
		if id, err := space.Parse(strings.TrimPrefix(r.Key, ledgerKeys)); err == nil {
			l := m.Ledger(id.Pool)
			l.mu.Lock()
			l.confirmed = l.sum == string(r.Value)
			l.mu.Unlock()
		}
	}
	return nil
}
