package cluster

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/supervise"
)

// Table holds the advertisements of all hosts for the networks of this one. Its methods may
// be called concurrently.
type Table struct {
	Self  string           // this host's ID, which never changes
	Grace time.Duration    // how long forwarding entries to an unreachable host are kept; constant
	Now   func() time.Time // the clock, which is time.Now except in tests

	mine    chan struct{} // mine (capacity 1) signals that this host's advertisements changed
	changed chan struct{} // changed (capacity 1) signals that a network was added to dirty

	mu    sync.Mutex // mu guards the fields below
	own   map[uint32]Own
	floor uint64 // new versions and timestamps must exceed floor
	// issued is the highest version or timestamp that this host has issued, even with a wrong clock.
	issued uint64
	last   int64 // the last clock reading
	// restarted is when the version counter was last reset to the clock's time.
	restarted time.Time
	hosts     map[string]*host
	dirty     map[uint32]bool
	// holders caches the result of Table.index by VNI, until another host's advertisement changes.
	holders map[uint32]map[netip.Addr]string
	views   map[uint32]View // cached views by VNI, computed on first use after a change
	indexes map[uint32]*index
	failure Deafness
	former  map[uint32]*former // state by VNI for networks on which containers run without a record; see Keep
	// removedHosts holds the hosts that Forget removed, and when.
	removedHosts map[string]time.Time

	underlays []netip.Prefix // the subnets of this host's underlays that are up
	addrs     []netip.Addr   // this host's addresses on all its underlays, including those that are down
}

type host struct {
	name        string
	unreachable time.Time // when the host became unreachable; zero while it is reachable
	// guessed is true if the field unreachable only holds the start time of this process, because the real start of the
	// outage is unknown.
	guessed        bool
	heard          bool // true if this host has had direct contact with the remote host at least once
	advertisements map[uint32]Advertisement
	digests        map[uint32]uint64   // the digests of the advertised endpoints by VNI, if known
	lost           map[backendKey]bool // see SetLost
}

func newHost() *host {
	return &host{advertisements: map[uint32]Advertisement{}, digests: map[uint32]uint64{}, lost: map[backendKey]bool{}}
}

// NewTable returns an empty table of the host self. It keeps forwarding entries to an
// unreachable host for the grace time.
func NewTable(self string, grace time.Duration) *Table {
	return &Table{
		Self: self, Grace: grace, Now: time.Now,
		mine: make(chan struct{}, 1), changed: make(chan struct{}, 1),
		own:          map[uint32]Own{},
		hosts:        map[string]*host{},
		dirty:        map[uint32]bool{},
		holders:      map[uint32]map[netip.Addr]string{},
		former:       map[uint32]*former{},
		removedHosts: map[string]time.Time{},
		views:        map[uint32]View{},
		indexes:      map[uint32]*index{},
		last:         time.Now().UnixNano(),
	}
}

// Mine returns a channel that signals when this host's own advertisements have changed. The transport is its only
// reader.
func (t *Table) Mine() <-chan struct{} { return t.mine }

// Changed returns a channel that signals when a network has changed. Its only reader then calls Dirty.
func (t *Table) Changed() <-chan struct{} { return t.changed }

// Dirty returns the networks that changed since the last call.
func (t *Table) Dirty() []uint32 {
	t.mu.Lock()
	defer t.mu.Unlock()
	list := slices.Sorted(maps.Keys(t.dirty))
	clear(t.dirty)
	return list
}

// touch drops the incremental index of a network and marks the network as changed; mu is held.
func (t *Table) touch(vni uint32) {
	delete(t.indexes, vni)
	t.signal(vni)
}

// signal drops the cached view of a network, marks it dirty and wakes the reader of Changed; mu is held.
func (t *Table) signal(vni uint32) {
	delete(t.views, vni)
	t.dirty[vni] = true
	supervise.Wake(t.changed)
}

// MarkDirty marks a network as changed, so that it is applied again.
func (t *Table) MarkDirty(vni uint32) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.has(vni) {
		t.touch(vni)
	}
}

func byVNI(m map[uint32]Advertisement) []Advertisement {
	return slices.SortedFunc(maps.Values(m), func(a, b Advertisement) int { return cmp.Compare(a.VNI, b.VNI) })
}

// has reports whether this host has the network; mu is held.
func (t *Table) has(vni uint32) bool {
	o, ok := t.own[vni]
	return ok && !o.Advertisement.Gone
}

func (t *Table) touchAll(h *host) {
	for vni := range h.advertisements {
		t.touchOther(vni)
	}
}

// Advertisement returns what a host advertises for a network, as far as this host knows.
func (t *Table) Advertisement(id string, vni uint32) (Advertisement, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if id == t.Self {
		o, ok := t.own[vni]
		return o.Advertisement, ok
	}
	h := t.hosts[id]
	if h == nil {
		return Advertisement{}, false
	}
	p, ok := h.advertisements[vni]
	return p, ok
}

// AdvertisementsOf returns the advertisements of one host.
func (t *Table) AdvertisementsOf(id string) []Advertisement {
	t.mu.Lock()
	defer t.mu.Unlock()
	if h := t.hosts[id]; h != nil {
		return byVNI(h.advertisements)
	}
	return nil
}

// Knows reports whether the table has a host.
func (t *Table) Knows(id string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.hosts[id] != nil
}

// Peers returns all other known hosts, sorted by name.
func (t *Table) Peers() []Peer {
	t.mu.Lock()
	defer t.mu.Unlock()
	list := []Peer{}
	for id, h := range t.hosts {
		p := Peer{ID: id, Name: h.name, Unreachable: h.unreachable, Unheard: !h.heard, Networks: []uint32{}}
		for _, advertisement := range byVNI(h.advertisements) {
			if !advertisement.Gone {
				p.VTEP, p.Networks = advertisement.underlay(), append(p.Networks, advertisement.VNI)
				if c := advertisement.Encryption; c != (EncryptionPeer{}) && t.own[advertisement.VNI].Advertisement.encryption() == advertisement.encryption() {
					state := &datapath.PeerState{Key: c.Key, Endpoint: c.Endpoint}
					if c.IPsec() {
						p.IPsec = state
					} else {
						p.WireGuard = state
					}
				}
			}
		}
		list = append(list, p)
	}
	slices.SortFunc(list, func(a, b Peer) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID)) })
	return list
}

// Hears records the health of the transport. err is nil while the transport can tell which hosts are reachable, and
// otherwise says why it cannot. For fullAt, see [Deafness].
func (t *Table) Hears(err error, fullAt int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err == nil {
		t.failure = Deafness{}
		return
	}
	if t.failure.Since.IsZero() {
		t.failure.Since = t.Now().UTC()
	}
	t.failure.Error, t.failure.FullAt = err.Error(), fullAt
}

// Deafness returns the transport failure that Hears has recorded, if any.
func (t *Table) Deafness() Deafness {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.failure
}
