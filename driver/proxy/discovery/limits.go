package discovery

import (
	"net/netip"
	"sync"
	"time"
)

const (
	maxPerSender = 100  // the limit on datagrams per second from one sender
	maxTotal     = 500  // the limit on datagrams per second from all senders, in one direction
	maxMessage   = 8900 // the largest message in bytes; with its headers, an mDNS packet has at most 9,000
)

// limiter counts the datagrams of the current second. Only admitted datagrams count, so one sender cannot use up the
// share of the others, and the map is bounded.
type limiter struct {
	mu       sync.Mutex
	second   time.Time
	all      int
	bySender map[netip.Addr]int
}

func (l *limiter) admit(from netip.Addr) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now := time.Now(); now.Sub(l.second) >= time.Second {
		l.second, l.all, l.bySender = now, 0, map[netip.Addr]int{}
	}
	if l.all >= maxTotal || l.bySender[from] >= maxPerSender {
		return false
	}
	l.all++
	l.bySender[from]++
	return true
}

const (
	maxEntries  = 4096             // the limit on entries in one table
	maxPerOwner = 64               // the limit on entries from one sender
	entryExpiry = 75 * time.Minute // the longest usual lifetime of an announcement
)

// table caches what senders announced, within limits. The zero value is ready to use.
type table[K comparable, V any] struct {
	mu      sync.Mutex
	entries map[K]entry[V]
	owned   map[netip.Addr]int
}

type entry[V any] struct {
	value V
	owner netip.Addr
	added time.Time
}

func (t *table[K, V]) get(key K) (value V, ok bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if e, ok := t.entries[key]; ok && time.Since(e.added) < entryExpiry {
		return e.value, true
	}
	return value, false
}

// put adds or renews an entry. At the per-owner limit, it evicts the owner's oldest entry. At the table's limit, it
// evicts the oldest entry of all.
func (t *table[K, V]) put(owner netip.Addr, key K, value V) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.entries == nil {
		t.entries, t.owned = map[K]entry[V]{}, map[netip.Addr]int{}
	}
	t.deleteLocked(key)
	if own := t.owned[owner] >= maxPerOwner; own || len(t.entries) >= maxEntries {
		var oldest K
		var added time.Time
		for k, e := range t.entries {
			if (!own || e.owner == owner) && (added.IsZero() || e.added.Before(added)) {
				oldest, added = k, e.added
			}
		}
		t.deleteLocked(oldest)
	}
	t.entries[key] = entry[V]{value, owner, time.Now()}
	t.owned[owner]++
}

func (t *table[K, V]) delete(key K) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.deleteLocked(key)
}

func (t *table[K, V]) deleteLocked(key K) {
	if e, ok := t.entries[key]; ok {
		delete(t.entries, key)
		t.owned[e.owner]--
		if t.owned[e.owner] == 0 {
			delete(t.owned, e.owner)
		}
	}
}
