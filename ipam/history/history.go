package history

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/ipam/book"
)

// Query selects tenures. Zero fields match all.
type Query struct {
	Address netip.Addr `json:",omitzero"`
	Who     string     `json:",omitempty"` // a container's name, a MAC address, or the beginning of an endpoint ID
	// Since and Until match tenures that overlap the time between them.
	Since time.Time `json:",omitzero"`
	Until time.Time `json:",omitzero"`
}

// keys is the prefix of the keys of tenures.
const keys = "history/"

const (
	// maxTenures limits the number of tenures kept, whatever their age: some 6 MB.
	maxTenures   = 20000
	historyBatch = 500 // per transaction, so that nobody waits long for it
	historyPause = time.Hour
	historyLag   = time.Second // delay of later additions to a tenure; after a restart, they are reported again
	writeTime    = 10 * time.Second
	retryEvery   = time.Second
	shortID      = 12 // least number of digits of an abbreviated ID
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

// History has the tenures. Open ones are in memory and on disk. Their beginning and end are written
// with the address's own record; the rest goes to the writer, and nobody waits for it.
type History struct {
	keep time.Duration // how long a tenure is kept after its end; 0: there is no history
	disk Store
	wake chan struct{} // holds a token when there is something to write

	mu      sync.Mutex
	open    open
	pending map[string][]byte // by key, for the writer; nil: delete
	writing map[string]bool   // keys that the writer is writing
	count   int               // on disk, approximately
}

// New returns a history that keeps tenures for a time after their end; 0 disables it.
func New(keep time.Duration, s Store) *History {
	return &History{keep: max(keep, 0), disk: s, wake: make(chan struct{}, 1), open: open{pools: map[pool]*book.Table[held]{}}, pending: map[string][]byte{}, writing: map[string]bool{}}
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
		if old.void { // perhaps it never began
			b.Delete = append(b.Delete, old.key())
		} else { // its release failed, and somebody else has the address now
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

// Refused ends a tenure whose beginning was not written; unsure means that it may have been.
func (h *History) Refused(a Address, unsure bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	t := h.open.at(a)
	switch {
	case t == nil:
	case unsure:
		t.void = true // until the record of the address is certainly gone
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
	if h.writing[key] { // that write may come after this one
		h.note(b)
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

// Later queues a batch for the background writer.
func (h *History) Later(b store.Batch) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.note(b)
}

// note hands a batch to the writer; h.mu is held.
func (h *History) note(b store.Batch) {
	for _, key := range b.Delete {
		h.pending[key] = nil
	}
	for _, r := range b.Set {
		h.pending[r.Key] = r.Value
	}
	if len(h.pending) > 0 {
		select {
		case h.wake <- struct{}{}:
		default:
		}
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
	h.note(store.Batch{Set: []store.Record{t.record()}})
}

// Load reads the open tenures. It ignores unreadable records: they must not keep weft from
// assigning addresses.
func (h *History) Load(ctx context.Context) error {
	if h.keep == 0 {
		return nil
	}
	open, count := open{pools: map[pool]*book.Table[held]{}}, 0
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
	h.note(store.Batch{Set: []store.Record{t.record()}})
}

// Run writes pending records until ctx ends. It calls sweep at once and then periodically; see
// [History.Sweep].
func (h *History) Run(ctx context.Context, sweep func(context.Context)) error {
	every := time.NewTicker(historyPause)
	defer every.Stop()
	due := true
	for {
		if due {
			sweep(ctx)
			due = false
		}
		select {
		case <-ctx.Done():
			last, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
			defer cancel()
			return ignore(h.flush(last))
		case <-every.C:
			due = true
		case <-h.wake:
			select { // collect more: requests wait for each commit
			case <-time.After(historyLag):
			case <-ctx.Done():
				continue
			}
			if h.flush(ctx) != nil {
				select { // the disk is full, or hangs
				case <-time.After(retryEvery):
				case <-ctx.Done():
				}
				h.Later(store.Batch{}) // try again
			}
			h.mu.Lock()
			due = h.count > maxTenures+maxTenures/10
			h.mu.Unlock()
		}
	}
}

// ignore discards an error at shutdown.
func ignore(error) error { return nil }

// flush writes what is pending.
func (h *History) flush(ctx context.Context) error {
	for {
		var b store.Batch
		h.mu.Lock()
		for key, v := range h.pending {
			if len(b.Set)+len(b.Delete) == historyBatch {
				break
			}
			if v == nil {
				b.Delete = append(b.Delete, key)
			} else {
				b.Set = append(b.Set, store.Record{Key: key, Value: v})
			}
			h.writing[key] = true
			delete(h.pending, key)
		}
		h.mu.Unlock()
		if len(b.Set)+len(b.Delete) == 0 {
			return nil
		}
		ctx, cancel := context.WithTimeout(ctx, writeTime)
		_, err := h.disk.Write(ctx, b)
		cancel()
		h.mu.Lock()
		clear(h.writing)
		if err != nil {
			h.restore(b)
		}
		h.mu.Unlock()
		if err != nil {
			return err
		}
	}
}

// restore makes a failed batch pending again, except records that are outdated; h.mu is held.
func (h *History) restore(b store.Batch) {
	for _, key := range b.Delete {
		if _, newer := h.pending[key]; !newer {
			h.pending[key] = nil
		}
	}
	for _, r := range b.Set {
		t := readTenure(r)
		_, newer := h.pending[r.Key]
		if open := h.open.at(t.holding()); t.To.IsZero() && (open == nil || open.key() != r.Key) || newer {
			continue // it has ended meanwhile
		}
		h.pending[r.Key] = r.Value
	}
}

// Sweep deletes tenures that are too old or too many. It ends those whose address is gone according
// to has, because the pool was deleted or the process died during the release.
func (h *History) Sweep(ctx context.Context, now time.Time, has func(Address) bool) error {
	if h.keep == 0 {
		return h.disk.DeletePrefix(ctx, keys)
	}
	h.mu.Lock()
	pools := slices.Collect(maps.Keys(h.open.pools))
	h.mu.Unlock()
	for _, p := range pools {
		for _, addr := range h.addresses(p) {
			if a := (Address{p.space, p.prefix, addr}); !has(a) {
				h.Later(h.End(a, now))
				h.Ended(a)
			}
		}
	}
	var past []*Tenure
	var gone []string
	left := 0
	err := h.disk.Each(ctx, keys, func(r store.Record) error {
		t := readTenure(r)
		h.mu.Lock()
		defer h.mu.Unlock()
		switch {
		case t == nil || !t.To.IsZero() && now.Sub(t.To) > h.keep:
			gone = append(gone, r.Key)
			return nil
		case t.To.IsZero() && h.stale(t):
			t.To = now.UTC() // left by a process that died
			h.note(store.Batch{Set: []store.Record{t.record()}})
			past = append(past, t)
		case !t.To.IsZero():
			past = append(past, t)
		}
		left++
		return nil
	})
	if err != nil {
		return err
	}
	slices.SortFunc(past, func(a, b *Tenure) int { return a.To.Compare(b.To) })
	for _, t := range past[:max(0, min(left-maxTenures, len(past)))] {
		gone = append(gone, t.key())
		left--
	}
	for batch := range slices.Chunk(gone, historyBatch) {
		if _, err := h.disk.Write(ctx, store.Batch{Delete: batch}); err != nil {
			return err
		}
	}
	h.mu.Lock()
	h.count = left
	h.mu.Unlock()
	return h.flush(ctx)
}

// stale reports whether a tenure that is open on disk is not the current one; h.mu is held.
func (h *History) stale(t *Tenure) bool {
	open, pending := h.open.at(t.holding()), h.pending[t.key()]
	return pending == nil && (open == nil || open.From.UnixNano() != t.From.UnixNano())
}

var errNoHistory = errors.New("history of addresses: turned off; set HISTORY=720h")

// Find returns the tenures that match a query, the earliest first.
func (h *History) Find(ctx context.Context, q Query) ([]Tenure, error) {
	if h.keep == 0 {
		return nil, errNoHistory
	}
	prefix := keys
	if q.Address.IsValid() {
		prefix += q.Address.String() + "/"
	}
	list, err := h.disk.List(ctx, prefix)
	if err != nil {
		return nil, err
	}
	all := map[string]Tenure{}
	for _, r := range list {
		if t := readTenure(r); t != nil {
			all[r.Key] = *t
		}
	}
	h.mu.Lock()
	for key, v := range h.pending { // newer than the disk
		delete(all, key)
		if t := readTenure(store.Record{Key: key, Value: v}); v != nil && t != nil && strings.HasPrefix(key, prefix) {
			all[key] = *t
		}
	}
	h.mu.Unlock()
	out := []Tenure{}
	for _, t := range all {
		if t.is(q.Who) && (q.Until.IsZero() || !t.From.After(q.Until)) && (t.To.IsZero() || t.To.After(q.Since)) {
			out = append(out, t)
		}
	}
	slices.SortFunc(out, func(a, b Tenure) int { return cmp.Or(a.From.Compare(b.From), a.Address.Compare(b.Address)) })
	return out, nil
}
