// Package dhcpclients stores which DHCP clients a container name has. A client's IAID and MAC address are derived from
// the name and from the space in which the client was first used. Spaces are numbered in the order in which networks are
// created, so the client has to follow the name into other spaces of its LAN.
//
// A name has several clients only if it was on several networks at once, or on several LANs.
package dhcpclients

import (
	"bytes"
	"context"
	"encoding/json"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/internal/generatedname"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/space"
)

const (
	// prefix starts the key of a record. The container's name follows.
	prefix = "ipam/dhcp-clients/"
	// maxNames limits the records. They do not expire, because a router may have a reservation for the MAC address.
	maxNames = 4096
)

// Store is this host's store.
type Store interface {
	List(ctx context.Context, prefix string) ([]store.Record, error)
	Write(ctx context.Context, b store.Batch) (rev uint64, err error)
}

// Client is one DHCP client of a name.
type Client struct {
	Origin string // the space or [leases.SlotOrigin] from which the identity is derived; after a rename, a [leases.Seed]
	Space  string // the space of the network that used the client last
	// Detached means that this network was removed or has another client now, so Space says only on which link it was.
	Detached bool `json:",omitempty"`
	// Addresses has the address leased last, for each IP family.
	Addresses []netip.Addr `json:",omitempty"`
	// SavedLeases has the saved leases: those that were unexpired when the network was removed.
	SavedLeases []leases.Record `json:"Retained,omitempty"`
}

// AddressIn returns the client's last address if it is in a subnet, or else the zero Addr.
func (c Client) AddressIn(subnet netip.Prefix) netip.Addr {
	at := slices.IndexFunc(c.Addresses, subnet.Contains)
	if at < 0 {
		return netip.Addr{}
	}
	return c.Addresses[at]
}

// record has the clients of a name.
type record struct {
	Version int
	Clients []*Client
	Changed time.Time

	saved    []byte // the record as it is on disk, or nil
	firstRun bool   // see [Table.FirstRun]
}

// attachedTo returns the client that the network of a space uses, or nil. r may be nil.
func (r *record) attachedTo(space string) *Client {
	if r == nil {
		return nil
	}
	for _, c := range r.Clients {
		if c.Space == space && !c.Detached {
			return c
		}
	}
	return nil
}

// withOrigin returns the client with an origin, or nil.
func (r *record) withOrigin(origin string) *Client {
	for _, c := range r.Clients {
		if c.Origin == origin {
			return c
		}
	}
	return nil
}

// attach makes the client with an origin the one of a space, and adds it if it is new.
func (r *record) attach(origin, space string) *Client {
	if other := r.attachedTo(space); other != nil {
		other.Detached = true
	}
	c := r.withOrigin(origin)
	if c == nil {
		c = &Client{Origin: origin}
		r.Clients = append(r.Clients, c)
	}
	c.Space, c.Detached = space, false
	return c
}

// noteAddress replaces the last address of a client in one IP family.
func noteAddress(c *Client, a netip.Addr) {
	c.Addresses = slices.DeleteFunc(c.Addresses, func(o netip.Addr) bool { return o.Is4() == a.Is4() })
	c.Addresses = append(c.Addresses, a)
	slices.SortFunc(c.Addresses, netip.Addr.Compare)
}

// Table holds the clients of all names. It is safe for concurrent use. A change applies in memory even if its write
// fails.
type Table struct {
	store Store
	log   logrus.FieldLogger
	now   func() time.Time

	mu    sync.Mutex // held during writes too, which keeps them in order
	names map[string]*record
}

// New returns an empty table. [Table.Load] reads the records.
func New(s Store, log logrus.FieldLogger, now func() time.Time) *Table {
	return &Table{store: s, log: log, now: now, names: map[string]*record{}}
}

// Check returns an error if a record of this package cannot be decoded.
func Check(r store.Record) error {
	if !strings.HasPrefix(r.Key, prefix) {
		return nil
	}
	return store.Decode(r.Key, r.Value, new(record))
}

// Load reads the records. It may be repeated.
func (t *Table) Load(ctx context.Context) error {
	list, err := t.store.List(ctx, prefix)
	if err != nil {
		return err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, stored := range list {
		r := &record{saved: stored.Value}
		if err := store.Decode(stored.Key, stored.Value, r); err != nil {
			return err
		}
		t.names[strings.TrimPrefix(stored.Key, prefix)] = r
	}
	return nil
}

// recordLocked returns the record of a name, and adds it if it is new. t.mu is held.
func (t *Table) recordLocked(name string) *record {
	if t.names[name] == nil {
		t.names[name] = &record{Version: store.RecordVersion, Changed: t.now().UTC()}
	}
	return t.names[name]
}

// Stored reports whether a name has a record on disk.
func (t *Table) Stored(name string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	r := t.names[name]
	return r != nil && r.saved != nil
}

// Adopt notes that a name has an address with the client that originates in the pool's own space, as every name without
// a record does. The record is written at the name's next request, or when the network is removed.
func (t *Table) Adopt(k space.Pool, name string, a netip.Addr) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.handedOverLocked(name, k.Space) {
		return
	}
	c := t.recordLocked(name).attach(k.Space, k.Space)
	noteAddress(c, a)
}

// ForgetHostClients deletes the selected clients of a name, except those that all nodes share, and reports whether there
// were any. The record stays, so that no unrecorded client is assumed for the name.
func (t *Table) ForgetHostClients(ctx context.Context, name string, selected func(Client) bool) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	matches := func(c *Client) bool { return !leases.IsSlotOrigin(c.Origin) && selected(*c) }
	r := t.names[name]
	if r == nil || !slices.ContainsFunc(r.Clients, matches) {
		return false
	}
	r.Clients = slices.DeleteFunc(r.Clients, matches)
	t.saveLocked(ctx, []string{name}, nil)
	return true
}

// Leased notes that a container has leased an address; name is "" if it is unknown. Other clients on the link lose
// their saved lease of the address. They also stop requesting it, unless the container may never return.
func (t *Table) Leased(ctx context.Context, k space.Pool, name string, a netip.Addr) {
	t.mu.Lock()
	defer t.mu.Unlock()
	own := t.names[name].attachedTo(k.Space)
	var changed []string
	for other, r := range t.names {
		for _, c := range r.Clients {
			if c == own || !slices.Contains(c.Addresses, a) || linkOf(c) != k.DHCP() {
				continue
			}
			had := len(c.SavedLeases) + len(c.Addresses)
			c.SavedLeases = slices.DeleteFunc(c.SavedLeases, func(l leases.Record) bool { return l.Lease.Address.Addr() == a })
			if !generatedname.Match(name) && !t.firstRunLocked(name) {
				c.Addresses = slices.DeleteFunc(c.Addresses, func(o netip.Addr) bool { return o == a })
			}
			if len(c.SavedLeases)+len(c.Addresses) < had {
				changed = append(changed, other)
			}
		}
	}
	if own != nil {
		noteAddress(own, a)
		changed = append(changed, name)
	}
	t.saveLocked(ctx, changed, nil)
}

// Detach notes that the network of a pool is being removed. savedLeases has the pool's saved leases, by client key. It
// may be repeated.
func (t *Table) Detach(ctx context.Context, k space.Pool, savedLeases map[string]leases.Record) {
	t.mu.Lock()
	defer t.mu.Unlock()
	var changed, gone []string
	for name, r := range t.names {
		for _, c := range r.Clients {
			if c.Space != k.Space {
				continue
			}
			if generatedname.Match(name) && len(r.Clients) == 1 {
				gone = append(gone, name)
				continue
			}
			c.Detached = true
			l, ok := savedLeases[leases.NameKey(name)]
			if ok && l.Lease.Address.Addr() == c.AddressIn(k.Prefix) {
				dropSavedLease(c, k)
				c.SavedLeases = append(c.SavedLeases, l)
			}
			changed = append(changed, name)
		}
	}
	t.saveLocked(ctx, changed, gone)
}

// dropSavedLease removes a client's saved lease in the IP family of a pool.
func dropSavedLease(c *Client, k space.Pool) {
	c.SavedLeases = slices.DeleteFunc(c.SavedLeases, func(l leases.Record) bool { return l.Lease.Address.Addr().Is4() == k.Prefix.Addr().Is4() })
}

// linkOf returns the link on which a client was used last.
func linkOf(c *Client) string { return space.Pool{Space: c.Space}.DHCP() }

// saveLocked is like writeLocked, but only logs a failure. t.mu is held.
func (t *Table) saveLocked(ctx context.Context, names, gone []string) {
	if err := t.writeLocked(ctx, names, gone); err != nil {
		t.log.WithError(err).Warn("recording DHCP clients failed; after a restart of the plugin, their containers may get other MAC addresses")
	}
}

// writeLocked writes those records of names that differ from the disk, and deletes the records of gone. t.mu is held.
func (t *Table) writeLocked(ctx context.Context, names, gone []string) error {
	var b store.Batch
	for _, name := range names {
		r := t.names[name]
		value, _ := json.Marshal(r) // a record has nothing that JSON cannot encode
		if bytes.Equal(value, r.saved) {
			continue
		}
		r.Changed = t.now().UTC()
		r.saved, _ = json.Marshal(r)
		b.Set = append(b.Set, store.Record{Key: prefix + name, Value: r.saved})
	}
	for _, name := range gone {
		delete(t.names, name)
		b.Delete = append(b.Delete, prefix+name)
	}
	if len(b.Set)+len(b.Delete) == 0 {
		return nil
	}
	_, err := t.store.Write(ctx, b)
	if err != nil {
		for _, name := range names {
			t.names[name].saved = nil
		}
	}
	return err
}

// KeyPrefixes returns the prefixes of this package's keys in the host's store.
func KeyPrefixes() []string { return []string{prefix} }
