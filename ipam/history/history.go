package history

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/internal/allocator"
)

// keys is the prefix of the keys of tenures.
const keys = "history/"

const (
	// maxTenures limits the number of stored tenures, whatever their age: some 6 MB.
	maxTenures   = 20000
	historyBatch = 500 // the number of records per transaction, limited so that other writers do not wait long
	historyPause = time.Hour
	historyLag   = time.Second // how long the writer collects updates of tenures; those lost in a restart are reported again
	writeTime    = 10 * time.Second
	retryEvery   = time.Second
	shortID      = 12 // minimum number of digits of an abbreviated endpoint ID
)

// Address is an address of a pool.
type Address struct {
	Space   string
	Pool    netip.Prefix
	Address netip.Addr
}

// Store is the host's disk.
type Store interface {
	List(ctx context.Context, prefix string) ([]store.Record, error)
	Each(ctx context.Context, prefix string, f func(store.Record) error) error
	DeletePrefix(ctx context.Context, prefix string) error
	Write(ctx context.Context, b store.Batch) (rev uint64, err error)
}

// History records tenures: the periods for which containers had addresses. Open tenures are in memory and on disk.
// Their beginning and end are written with the address's own record; all other updates go to a background writer.
type History struct {
	keep time.Duration // how long a tenure is kept after its end; 0 disables the history
	disk Store
	wake chan struct{} // wake signals the writer that there is something to write

	mu      sync.Mutex
	open    open
	pending map[string][]byte // records for the background writer, by key; a nil value deletes the key
	writing map[string]bool   // keys that the writer is writing
	count   int               // the approximate number of tenures on disk
}

// New returns a history that keeps tenures for a time after their end; 0 disables it.
func New(keep time.Duration, s Store) *History {
	return &History{
		keep: max(keep, 0), disk: s, wake: make(chan struct{}, 1),
		open: open{pools: map[pool]*allocator.Table[held]{}}, pending: map[string][]byte{}, writing: map[string]bool{},
	}
}

// Begin opens a tenure and returns the records to write with the address. as and name are fields of
// [Tenure].
func (h *History) Begin(a Address, as, name string, now time.Time) (b store.Batch) {
	if h.keep == 0 {
		return b
	}
	t := &Tenure{Version: store.RecordVersion, Address: a.Address, Pool: a.Pool, Space: a.Space, As: as, Name: name, From: now.UTC()}
	h.mu.Lock()
	defer h.mu.Unlock()
	if old := h.open.at(a); old != nil && old.key() != t.key() {
		if old.void { // the previous tenure may never have begun
			b.Delete = append(b.Delete, old.key())
		} else { // the previous holder's release failed, and somebody else has the address now
			old.To = now.UTC()
			b.Set = append(b.Set, old.record())
		}
		delete(h.pending, old.key())
	}
	h.open.set(a, t)
	h.count++
	b.Set = append(b.Set, t.record())
	return b
}

// Refused drops a tenure whose first record was not written. unsure means that the write may have succeeded.
func (h *History) Refused(a Address, unsure bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	t := h.open.at(a)
	switch {
	case t == nil:
	case unsure:
		t.void = true // keep the tenure until the record of the address is certainly gone
		h.open.set(a, t)
	default:
		h.open.set(a, nil)
	}
}

// Void marks a tenure as void: a device on the LAN has the address.
func (h *History) Void(a Address) { h.Refused(a, true) }

// End returns the records to write when the record of an address is deleted.
func (h *History) End(a Address, now time.Time) (b store.Batch) {
	h.mu.Lock()
	defer h.mu.Unlock()
	t := h.open.at(a)
	if t == nil {
		return b
	}
	key := t.key()
	if t.void {
		b.Delete = append(b.Delete, key)
	} else {
		t.To = now.UTC()
		b.Set = append(b.Set, t.record())
	}
	delete(h.pending, key)
	if h.writing[key] { // the background write may land after this one, so queue the final record again
		h.noteLocked(b)
	}
	return b
}

// Ended forgets a tenure whose end is written.
func (h *History) Ended(a Address) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.open.set(a, nil)
}

// EndPool ends all open tenures of a pool that is deleted.
func (h *History) EndPool(space string, prefix netip.Prefix, now time.Time) {
	for _, addr := range h.addresses(pool{space, prefix}) {
		a := Address{space, prefix, addr}
		h.Later(h.End(a, now))
		h.Ended(a)
	}
}

// Assigned notes the endpoint that has an address, and its MAC address unless that is "". Of
// several addresses, it applies to the one assigned last.
func (h *History) Assigned(of []Address, endpoint, mac string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	var t *Tenure
	for _, a := range of {
		if o := h.open.at(a); o != nil && (t == nil || t.From.Before(o.From)) {
			t = o
		}
	}
	if t == nil || t.Endpoint == endpoint && t.MAC == mac {
		return
	}
	t.Endpoint, t.MAC = endpoint, mac
	h.open.set(t.holding(), t)
	h.noteLocked(store.Batch{Set: []store.Record{t.record()}})
}

// Renamed notes that the containers of a pool that have one name have another now.
func (h *History) Renamed(space string, prefix netip.Prefix, from, to string) {
	for _, a := range h.addresses(pool{space, prefix}) {
		h.rename(Address{space, prefix, a}, from, to)
	}
}

func (h *History) rename(a Address, from, to string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	t := h.open.at(a)
	if t == nil || t.Name != from {
		return
	}
	t.Name = to
	h.open.set(a, t)
	h.noteLocked(store.Batch{Set: []store.Record{t.record()}})
}

// Load reads the open tenures. It ignores unreadable records: they must not keep weft from
// assigning addresses.
func (h *History) Load(ctx context.Context) error {
	if h.keep == 0 {
		return nil
	}
	open, count := open{pools: map[pool]*allocator.Table[held]{}}, 0
	err := h.disk.Each(ctx, keys, func(r store.Record) error {
		count++
		if t := readTenure(r); t != nil && t.To.IsZero() {
			open.set(t.holding(), t)
		}
		return nil
	})
	if err != nil {
		return err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.open, h.count = open, count
	return nil
}

// Adopt opens the tenure of an address that was assigned before history was enabled.
func (h *History) Adopt(a Address, as, name string, since time.Time) {
	if h.keep == 0 {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.open.at(a) != nil {
		return
	}
	t := &Tenure{Version: store.RecordVersion, Address: a.Address, Pool: a.Pool, Space: a.Space, As: as, Name: name, From: since.UTC()}
	h.open.set(a, t)
	h.noteLocked(store.Batch{Set: []store.Record{t.record()}})
}
