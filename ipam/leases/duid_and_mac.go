package leases

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/internal/recordtable"
)

// Servers are the DHCP servers of the LANs. *dhcp.Client satisfies it.
type Servers interface {
	leaser
	releaser
}

// leaser requests leases.
type leaser interface {
	Offer(ctx context.Context, link string, s dhcp.Identity, six bool) (dhcp.Lease, error)
	Acquire(ctx context.Context, link string, s dhcp.Identity, want netip.Addr, within netip.Prefix) (dhcp.Lease, error)
	AcquireAfter(ctx context.Context, link string, s dhcp.Identity, want netip.Addr, within netip.Prefix, first func(dhcp.Lease) error) (dhcp.Lease, error)
	Extend(ctx context.Context, link string, s dhcp.Identity, l dhcp.Lease) (dhcp.Lease, error)
}

// releaser releases leases and offers, and reports the state of a link.
type releaser interface {
	Release(ctx context.Context, link string, s dhcp.Identity, l dhcp.Lease) error
	Decline(ctx context.Context, link string, s dhcp.Identity, l dhcp.Lease) error
	TurnDown(ctx context.Context, link string, s dhcp.Identity, offer dhcp.Lease) error
	AwaitRelease(ctx context.Context) error
	Carrier(ctx context.Context, link string) (changes uint32, up bool)
}

// Disk stores the leases.
type Disk interface {
	List(ctx context.Context, prefix string) ([]store.Record, error)
	Delete(ctx context.Context, key string) error
	DeletePrefix(ctx context.Context, prefix string) error
	Write(ctx context.Context, b store.Batch) (rev uint64, err error)
}

// Manager is this host's identity to the DHCP servers of its LANs, and its knowledge of them.
type Manager struct {
	Servers                       // the DHCP client
	Asleep   func() time.Duration // a function that returns how long the machine has been suspended since it booted
	Rebooted bool                 // the leases on disk are from before this boot
	due      chan struct{}        // a signal (capacity 1) that the time of the next renewal may have changed
	disk     Disk
	log      logrus.FieldLogger
	now      func() time.Time
	tables   func() []*Table
	hasDUID  bool                        // whether the field duid holds the DUID that is stored on disk
	grantees *recordtable.Table[grantee] // by address

	carrierChanges map[string]uint32 // by link, at the last [Manager.CheckResume]
	dateChecked    time.Time         // the time of the last [Manager.FollowDate]
	suspend        suspendCounter

	// DeriveDUID returns the DUID for a host without one. If it is nil or returns nil, the DUID is random.
	DeriveDUID func() []byte

	duidMu   sync.RWMutex  // duidMu guards duid and replaced
	duid     []byte        // the DUID on disk, or a random one until Identify has run
	replaced dhcp.DUIDList // see [Manager.Replaced]

	presentNames sync.Map // see [Manager.NotePresentName]
	probed       probeOffers

	totalMu sync.Mutex // totalMu guards total
	total   Counts     // the counts of all pools, including deleted ones

	unansweredMu sync.Mutex
	unansweredBy map[serverGroup]silence
}

// Total returns the counts of all pools since the process started.
func (m *Manager) Total() Counts {
	m.totalMu.Lock()
	defer m.totalMu.Unlock()
	return m.total
}

// New returns a manager that knows nothing of its servers yet. tables returns the lease tables of all pools.
func New(s Servers, d Disk, log logrus.FieldLogger, now func() time.Time, tables func() []*Table) *Manager {
	return &Manager{
		Servers: s, Asleep: dhcp.Asleep, disk: d, log: log, now: now, tables: tables,
		duid: dhcp.RandomDUID(), due: make(chan struct{}, 1), unansweredBy: map[serverGroup]silence{},
		grantees: recordtable.New[grantee](d, grantKeys, now),
	}
}

const duidKey = "ipam/duid"

// Identify makes sure that this host has a DUID, which is created once. Only one call may run at a
// time.
func (m *Manager) Identify(ctx context.Context) error {
	if m.hasDUID {
		return nil
	}
	stored, err := m.read(ctx, duidKey)
	if err != nil {
		return err
	}
	if stored == nil {
		return m.createDUID(ctx)
	}
	replaced, err := m.read(ctx, replacedKey)
	if err != nil {
		return err
	}
	m.setDUID(stored, dhcp.DecodeDUIDList(replaced))
	m.hasDUID = true
	return nil
}

func (m *Manager) createDUID(ctx context.Context) error {
	if id := m.DeriveDUID(); id != nil {
		m.setDUID(id, nil)
	}
	err := m.write(ctx, duidKey, m.DUID())
	m.hasDUID = err == nil
	return err
}

// DUID returns this host's DUID, once [Manager.Identify] has run.
func (m *Manager) DUID() []byte {
	m.duidMu.RLock()
	defer m.duidMu.RUnlock()
	return m.duid
}

// read returns the value of a record, or nil if it is missing.
func (m *Manager) read(ctx context.Context, key string) ([]byte, error) {
	list, err := m.disk.List(ctx, key)
	if err != nil || len(list) == 0 {
		return nil, err
	}
	return list[0].Value, nil
}

func (m *Manager) write(ctx context.Context, key string, value []byte) error {
	_, err := m.disk.Write(ctx, store.Batch{Set: []store.Record{{Key: key, Value: value}}})
	return err
}

// ForgetIdentity deletes the DUID, this host's identity to DHCP servers, so that a new one is
// created when needed. If leases is set, it deletes the leases too, without telling a server: they
// belong to another machine, which still uses them. Otherwise, running containers keep their leases
// under the old DUID until they restart. It is called before New, and may be repeated.
func ForgetIdentity(ctx context.Context, d Disk, leases bool) error {
	var err error
	if leases {
		err = d.DeletePrefix(ctx, keys)
	}
	for _, key := range []string{replacedKey, duidKey} {
		if derr := d.Delete(ctx, key); !errors.Is(derr, store.ErrNotFound) {
			err = errors.Join(err, derr)
		}
	}
	if err != nil {
		return fmt.Errorf("delete this host's DHCP identity: %w", err)
	}
	return nil
}

func clientHash(space, key string) [sha256.Size]byte { return sha256.Sum256([]byte(Seed(space, key))) }

// IAID returns the IAID of the client with a key in a space.
func IAID(space, key string) uint32 {
	sum := clientHash(space, key)
	return binary.BigEndian.Uint32(sum[:])
}

// Client returns the DHCP client for a lease of a space. On this host, the same key means the same client, with the
// same MAC address unless one is given. With a [SlotOrigin], that holds for all hosts.
func (m *Manager) Client(space, key string, mac [6]byte) dhcp.Identity {
	sum := clientHash(space, key)
	s := dhcp.Identity{MAC: mac, IAID: IAID(space, key), DUID: m.DUID()}
	if IsSlotOrigin(space) {
		s.DUID = slotDUID(key)
	}
	if mac == [6]byte{} {
		own := sha256.Sum256(append(sum[:], s.DUID...))
		s.MAC = [6]byte(own[:6])
		s.MAC[0] = s.MAC[0]&^3 | 2 // make the MAC address locally administered and unicast (IEEE 802)
	}
	return s
}

// IdentityKeys returns the keys of this host's present and replaced DUIDs.
func IdentityKeys() []string { return []string{duidKey, replacedKey} }
