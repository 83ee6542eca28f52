package leases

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

	"go4.org/netipx"

	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/internal/recordtable"
	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/ipam/space"
)

// keys is the prefix of the keys of leases; the pool and the address follow.
const keys = "ipam/lease/"

// Record is a stored lease with its client. It is written between the server's offer and the client's request. The
// pool's own record of the address is written later and deleted earlier, so a lease without an address record has no
// container. Such a lease is saved if its address is bound to a container name, and released otherwise.
type Record struct {
	Version  int
	Key      string        // the client's key, unique in the pool
	Identity dhcp.Identity `json:"Station"`
	Lease    dhcp.Lease
}

// Lease is the lease of an endpoint.
type Lease struct {
	Record
	// EndpointOptions are the endpoint's own options for the server. They are not stored, so they are unknown if Loaded
	// is set: the lease is from before this process.
	EndpointOptions options.DHCPOptions
	Loaded          bool
	// Explicit means that the container requested the address with --ip. The record of the address stores that.
	Explicit bool
	// SameAddress means that the server has answered the address request with the address that this client had before.
	SameAddress bool
	// MaybeDeclined means that the address is fixed, and that no lease of it was saved. The last one may have been
	// declined because a device has the address, and yet the client requests it again.
	MaybeDeclined bool
	// OwnMAC is set if the client has asked with the --mac-address of its name's last container. An endpoint without
	// that flag gets this MAC address instead.
	OwnMAC [6]byte
	// FirstRun means that the container is the first with its name. Started is when it got the address.
	FirstRun bool
	Started  time.Time

	Next      time.Time // when to extend the lease
	LastError string    // why the last extension failed, or ""
	Conflict  bool      // a device on the LAN uses the address
	Void      bool      // there is nothing to release: the server refused its own offer, or another host uses the lease
	Asking    bool      // the address request that obtained the lease is still running
	refused   bool      // the server refused the last extension
	lost      bool      // no server has granted the lease since a refusal
	ended     bool      // the lease has expired, and the expiry was counted
	// unrecorded means that the outcome of an extension could not be written to disk.
	unrecorded bool
	// lostByServer means that the server offers the address to others, so it has to be requested anew.
	lostByServer bool
	// acknowledged means that the server has acknowledged the lease, not only offered it.
	acknowledged bool
	// unconfirmed means that the lease is from before this boot or was reused, and that no server has confirmed it
	// since.
	unconfirmed bool
	// While the lease is pending, cause says why, and displaced is the saved lease that the address had.
	cause     error
	displaced *savedLease
	// While the lease is being extended, stop cancels the extension, and extending is closed when it ends.
	stop      context.CancelFunc
	extending chan struct{}
}

// Expires returns the time when the lease ends.
func (l *Lease) Expires() time.Time { return l.expires() }

func (r Record) expires() time.Time { return r.Lease.Granted.Add(r.Lease.Valid) }

// Took stores a lease as the server granted it.
func (l *Lease) Took(got dhcp.Lease) { l.Lease, l.Next = got, dueAt(got) }

// Counts holds the counters of DHCP events since the process started.
type Counts struct {
	Granted  uint64 `json:"granted"`
	Extended uint64 `json:"extended"`
	Silent   uint64 `json:"silent"`  // requests to extend a lease that got no reply
	Refused  uint64 `json:"refused"` // extensions that the server refused, or for which it offered another address
	Expired  uint64 `json:"expired"` // leases that expired while a container used the address
}

func (c *Counts) add(o Counts) {
	c.Granted += o.Granted
	c.Extended += o.Extended
	c.Silent += o.Silent
	c.Refused += o.Refused
	c.Expired += o.Expired
}

// countLocked adds events to the counts of the pool and of the host; the pool's lock is held.
func (t *Table) countLocked(events Counts) {
	t.Counts.add(events)
	t.manager.totalMu.Lock()
	defer t.manager.totalMu.Unlock()
	t.manager.total.add(events)
}

// Pool is the address pool whose leases a [Table] holds. Its lock guards the Table.
type Pool interface {
	sync.Locker
	// Settled reports whether an address is neither being assigned nor being released. The lock
	// is held.
	Settled(a netip.Addr) bool
	// Unused returns a function that reports whether no endpoint has an address. The pool will
	// release such an address, so its lease is not extended. The function is called with the
	// lock held.
	Unused() func(a netip.Addr) bool
}

// Table is the lease table of a pool. Exported methods that take a context, Rename, StopExtending and Granted take the
// pool's lock. The others are called with it held. A nil Table has no leases.
type Table struct {
	// DualStack, if set, reports whether the network of an IPv6 pool has IPv4 too. It is called without the pool's lock.
	DualStack func() bool

	manager *Manager
	link    string
	subnet  netip.Prefix
	key     string
	// Fallback has the range of dhcp_fallback, which the server should not assign. It is set before the first call.
	Fallback    space.ID
	extendSlots chan struct{} // a semaphore with one token per lease that is being extended

	// records is locked while saved leases are deleted, because the pool does not mark their addresses as busy. It
	// is read-locked while a lease is written.
	records sync.RWMutex

	Pool   // its lock guards the fields below
	Counts Counts
	leases map[netip.Addr]*Lease
	// saved has the leases without a container. No address is in both leases and saved.
	saved map[netip.Addr]savedLease
	// clients has the keys of clients that have a lease or are requesting one.
	clients map[string]bool
	// silence is the error of the last request that got no reply, and silentAt its time.
	silence  error
	silentAt time.Time
	declined map[netip.Addr]declined // addresses that the server offered although they are in use
	// optionalUntil is the end of the time in which requests wait for only optionalTimeout.
	optionalUntil time.Time
	// warnedFallback and warnedRouter record which warnings warnOfChanges has already logged.
	warnedFallback bool
	warnedRouter   netip.Addr
}

// NewTable returns an empty lease table for a pool. id names the pool in records. spared is a part of the subnet that
// the server should not assign.
func (m *Manager) NewTable(p Pool, link, id string, subnet, spared netip.Prefix) *Table {
	return &Table{
		Pool: p, link: link, subnet: subnet, manager: m, key: keys + id + "/", saved: map[netip.Addr]savedLease{},
		Fallback: space.Pool{Prefix: subnet}.WithRange(netipx.RangeOfPrefix(spared)),
		leases:   map[netip.Addr]*Lease{}, clients: map[string]bool{}, declined: map[netip.Addr]declined{}, extendSlots: make(chan struct{}, extendAtOnce),
	}
}

// At returns the lease of an address, or nil.
func (t *Table) At(a netip.Addr) *Lease {
	if t == nil {
		return nil
	}
	return t.leases[a]
}

// All returns all leases.
func (t *Table) All() []*Lease {
	if t == nil {
		return nil
	}
	return slices.Collect(maps.Values(t.leases))
}

// Add stores the lease of an address, in place of a saved one.
func (t *Table) Add(l *Lease) {
	delete(t.saved, l.Lease.Address.Addr())
	t.leases[l.Lease.Address.Addr()] = l
	t.MarkActive(l.Key)
}

// Check returns an error if a record of this package cannot be decoded.
func Check(r store.Record) error {
	if !strings.HasPrefix(r.Key, keys) {
		return recordtable.Check[grantee](grantKeys, r)
	}
	return store.Decode(r.Key, r.Value, new(Record))
}

// Load reads the leases on disk, by pool ID.
func (m *Manager) Load(ctx context.Context) (map[string][]*Lease, error) {
	if err := m.grantees.Load(ctx); err != nil {
		return nil, err
	}
	list, err := m.disk.List(ctx, keys)
	if err != nil {
		return nil, err
	}
	m.dateChecked = m.now()
	all := map[string][]*Lease{}
	for _, r := range list {
		l := &Lease{Loaded: true, acknowledged: true, unconfirmed: m.Rebooted}
		if err := store.Decode(r.Key, r.Value, &l.Record); err != nil {
			return nil, err
		}
		id, ok := strings.CutSuffix(strings.TrimPrefix(r.Key, keys), "/"+l.Lease.Address.Addr().String())
		if !ok {
			return nil, fmt.Errorf("record %s: not a lease in a pool", r.Key)
		}
		if l.Lease.Renew == unconfirmedRenew {
			l.unconfirmed = true
			l.LastError = "not confirmed yet: its container started while no DHCP server answered"
		}
		l.resume(m.now())
		all[id] = append(all[id], l)
	}
	return all, nil
}

// resume converts a lease to the clock of this process. If the lease seems to be granted in the future, as on a board
// without a battery before it has synchronized its clock, it is due at once.
func (l *Lease) resume(now time.Time) {
	l.Record = l.fromDate(now)
	l.Next = dueAt(l.Lease)
	if l.Lease.StoredDate.After(now) {
		l.Next = now
	}
}

// Put writes a lease to disk. The pool has marked the address as busy, so nobody else writes this record.
func (t *Table) Put(ctx context.Context, l *Lease) error {
	t.records.RLock()
	defer t.records.RUnlock()
	return t.writeLocked(ctx, l)
}

// writeLocked writes a lease to disk. t.records is locked.
func (t *Table) writeLocked(ctx context.Context, l *Lease) error {
	t.Lock()
	key := t.key + l.Lease.Address.Addr().String()
	v, err := json.Marshal(l.withDate(t.manager.now()))
	t.Unlock()
	if err != nil {
		return err
	}
	return t.manager.write(ctx, key, v)
}

// Delete deletes the record of a lease.
func (t *Table) Delete(ctx context.Context, a netip.Addr) error {
	return t.manager.disk.Delete(ctx, t.key+a.String())
}

// KeyPrefixes returns the prefixes of the keys of leases and grants.
func KeyPrefixes() []string { return []string{keys, grantKeys} }
