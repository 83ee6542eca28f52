package divided

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"go4.org/netipx"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/internal/supervise"
	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/internal/blocks"
	"github.com/weftnet/weft/ipam/internal/poolconfig"
	"github.com/weftnet/weft/ipam/space"
)

// ledgerKeys is the prefix of the records of ledgers. The Boot store has the checksums of confirmed records under the
// same prefix, so that a record restored from a backup is detected.
const ledgerKeys = "ipam/blocks/"

// maxLedger limits the size of a record, in bytes, so that it fits into a request.
const maxLedger = maxMessage - 16<<10

// ledgerRecord is the record of a ledger.
type ledgerRecord struct {
	Version int
	// Left means that this host has released the pool. It still serves requests for the blocks that it owns. Only a
	// release sets Left, so a host with a network never considers itself as having left.
	Left bool `json:",omitempty"`
	// Shared means that another host has had the network too.
	Shared bool `json:",omitempty"`
	Map    blocks.Map
}

// over reports whether the record is abandoned: this host has left, and owns either all addresses or none, so no other
// host needs it for the space. Another space with the same name may replace such a record.
func (h *ledgerRecord) over(host string) bool {
	return h.Left && (sole(h.Map, host) || len(h.Map.Of(host)) == 0)
}

// encode returns the record. It returns an error for one that a start could not read, or that is too long
// for other hosts.
func (h *ledgerRecord) encode() ([]byte, error) {
	if err := h.Map.Check(); err != nil {
		return nil, err
	}
	b, err := json.Marshal(h)
	if err == nil && len(b) > maxLedger {
		return nil, fmt.Errorf("the map of blocks has %d bytes, at most %d fit into a request", len(b), maxLedger)
	}
	return b, err
}

// outcome is the result of the last request to other hosts. The token of Ledger.asking or Ledger.comparing guards it.
type outcome struct {
	of  request
	at  time.Time
	err error
}

// Ledger is what this host knows of the blocks of one pool. It outlives the pool: a host that has left
// the network still gives its blocks to others.
type Ledger struct {
	in   *Manager
	key  space.Pool
	host string // this host's ID

	// withoutPool has the hosts that were reachable when none of them knew the pool. Only [Manager.Run] uses it.
	withoutPool map[string]string
	toppedUp    bool // a host has responded to [Ledger.topUp]; only [Manager.Run] uses it

	writing chan struct{} // a lock that is held from a change to the end of its write

	// asking is a lock that is held while this host requests addresses from other hosts. Callers that waited for it share
	// the result. It guards the two fields below.
	asking      chan struct{}
	asked       outcome
	unreachable map[string]bool // IDs of hosts that did not respond to a request for addresses

	// comparing is like asking, for a comparison of the ledger with those of other hosts. It guards compared.
	comparing chan struct{}
	compared  outcome

	mu sync.Mutex // guards the fields below
	// The field saved is the state that was written last, and the field now is the newest state. This host assigns only
	// addresses that it owns in both. So an address is unusable as soon as this host decides to give it away, and a
	// received address becomes usable once it is written. Only the saved state is sent to other hosts.
	now, saved ledgerRecord
	own        []netipx.IPRange // the addresses that this host owns in both the newest and the saved state
	pool       *served          // the newest pool with the ledger's key; nil if there was none
	sum        string           // the checksum of the record that was written last
	confirmed  bool             // since this host booted, no other host has known of a newer record
	// met has the hosts that have been reachable ever since the last comparison. It is nil if a comparison is due, as
	// after a start.
	met        map[string]string
	disagree   map[string]string // the reasons why other hosts cannot share the pool with this host, by host ID
	news       bool              // the map has to be announced
	taking     bool              // this host is taking over blocks
	creating   bool              // this host is about to create the space, unless another host has it
	yielded    bool              // another host is creating the space, and this host gives way
	keepUntil  time.Time         // see [Ledger.KeepBlocks]
	lastLogged string            // the error that was logged last

	savedBy map[string][]netip.Addr // see [Ledger.SavedElsewhere]; by host ID

	merged   map[string]bool // IDs of the hosts whose own map this process has merged
	lastHost bool            // the record counts as confirmed only because no other host was left
}

// Pool is the address pool that a ledger serves. Its lock guards the allocator and the pool configuration.
type Pool interface {
	sync.Locker
	// Forget deletes the records of names whose addresses belong to another host now. It is called without
	// the lock.
	Forget(ctx context.Context, lost []allocator.Binding)
}

type served struct {
	Pool
	*allocator.Allocator
	config *poolconfig.Config
}

// Serve connects the ledger to the pool p, with its allocator and its configuration.
func (l *Ledger) Serve(p Pool, al *allocator.Allocator, t *poolconfig.Config) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pool = &served{p, al, t}
}

// Left reports whether this host has released the pool.
func (l *Ledger) Left() bool { return l.state().Left }

// Map returns the blocks of all hosts, as far as this host knows.
func (l *Ledger) Map() blocks.Map { return l.state().Map }

// state returns the record that was written last.
func (l *Ledger) state() ledgerRecord {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.saved
}

// lock locks the pool, if there is one, and the ledger.
func (l *Ledger) lock() (unlock func()) {
	for {
		l.mu.Lock()
		p := l.pool
		l.mu.Unlock()
		if p != nil {
			p.Lock()
		}
		l.mu.Lock()
		if l.pool == p {
			return func() {
				l.mu.Unlock()
				if p != nil {
					p.Unlock()
				}
			}
		}
		l.mu.Unlock()
		if p != nil {
			p.Unlock()
		}
	}
}

// change changes the ledger, and returns when the new state is written. f is called with the pool and the
// ledger locked, so no address is assigned meanwhile. If the write fails, the change stays: it may be on
// disk. The next change writes it.
func (l *Ledger) change(ctx context.Context, f func(*ledgerRecord) error) error {
	if err := hold(ctx, l.writing); err != nil {
		return fmt.Errorf("the blocks of pool %s are still being written: %w", l.key.Prefix, err)
	}
	defer func() { <-l.writing }()
	unlock := l.lock()
	next := l.now
	next.Version = store.RecordVersion
	err := f(&next)
	var value []byte // value stays nil if there is nothing to write
	if err == nil && next.Map.Origin != "" && !reflect.DeepEqual(next, l.saved) {
		value, err = next.encode()
	}
	if err == nil {
		l.now = next
		l.settleLocked()
	}
	confirmed, news := l.confirmed, l.news
	unlock()
	if err != nil || value == nil {
		return err
	}
	_, err = l.in.Store.Write(ctx, store.Batch{Set: []store.Record{{Key: ledgerKeys + l.key.String(), Value: value}}})
	if err == nil && confirmed {
		err = l.noteLocked(ctx, sum(value))
	}
	if err != nil {
		return fmt.Errorf("record the blocks of pool %s: %w", l.key.Prefix, err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.saved, l.sum = l.now, sum(value)
	l.settleLocked()
	l.news = l.news || news
	if l.news { // announce again, because maintain may have announced the older state
		supervise.Wake(l.in.spread)
	}
	return nil
}

// settleLocked computes which addresses this host may assign; mu is held.
func (l *Ledger) settleLocked() {
	var now, saved netipx.IPSetBuilder
	for _, r := range l.now.Map.Of(l.host) {
		now.AddRange(r)
	}
	for _, r := range l.saved.Map.Of(l.host) {
		saved.AddRange(r)
	}
	l.own = nil
	if set, err := saved.IPSet(); err == nil && !l.now.Left && !l.saved.Left {
		now.Intersect(set)
		if both, err := now.IPSet(); err == nil {
			l.own = both.Ranges()
		}
	}
}

// usedLocked returns the addresses that this host needs and, if withBound is set, those that are bound to a name or in
// quarantine. The pool and the ledger are locked.
func (l *Ledger) usedLocked(h *ledgerRecord, withBound bool) []netip.Addr {
	if l.pool == nil || h.Left {
		return nil
	}
	list := l.pool.Used(l.key.Prefix.Addr().Is4(), withBound)
	if withBound && l.in.SavedBindings != nil {
		list = append(list, l.in.SavedBindings(l.key)...)
	}
	return list
}

// Owns reports whether this host may assign an address.
func (l *Ledger) Owns(a netip.Addr) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.ContainsFunc(l.own, func(r netipx.IPRange) bool { return r.Contains(a) })
}

// Own returns the addresses that this host may assign. The caller must not change the list.
func (l *Ledger) Own() []netipx.IPRange {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.own
}

// Preferred returns the ranges from which this host assigns first: see [blocks.Map.Preferred].
func (l *Ledger) Preferred() []netipx.IPRange { return l.Map().Preferred(l.host) }

// Gained reports whether this host may assign an address that is not in had, an earlier result of [Ledger.Own].
func (l *Ledger) Gained(had []netipx.IPRange) bool { return gained(had, l.Own()) }

// After returns the next address after a that this host may assign, or the zero address.
func (l *Ledger) After(a netip.Addr) netip.Addr {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, r := range l.own {
		switch {
		case a.Less(r.From()):
			return r.From()
		case a.Less(r.To()):
			return a.Next()
		}
	}
	return netip.Addr{}
}

// Assigns reports whether this host may assign an address: one that it owns, or the gateway of all hosts.
func (l *Ledger) Assigns(a netip.Addr, kind allocator.Kind) bool {
	return l.Owns(a) || kind == allocator.Gateway && l.state().Map.Config.Gateway == a
}

// hold puts a token into a channel of capacity 1, unless ctx ends first.
func hold(ctx context.Context, token chan struct{}) error {
	select {
	case token <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// refusedBy records why a host cannot share the pool with this host. An empty reason clears the entry.
func (l *Ledger) refusedBy(host, why string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.disagree[host] = why
	if why == "" {
		delete(l.disagree, host)
	}
}

// Warning says which host cannot share the pool with this host, and what to do.
func (l *Ledger) Warning() (what, remedy string) {
	hosts, _, _ := l.in.Peers.Hosts() // if Hosts fails, it returns no hosts, so there is no warning
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, name := range hosts {
		if why := l.disagree[id]; why != "" && (what == "" || "host "+name < what) {
			what, remedy, _ = strings.Cut("host "+name+" "+why, "; ")
		}
	}
	return what, remedy
}

// Report returns the addresses that this host may assign, and how many of them are free. The pool is locked.
func (l *Ledger) Report(p *allocator.Allocator) (own []string, free string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	own = []string{}
	n := blocks.Size(l.own)
	for _, r := range l.own {
		own = append(own, r.String())
		n -= p.Within(r.From(), r.To())
	}
	return own, strconv.FormatUint(n, 10)
}
