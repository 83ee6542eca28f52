package discovery

import (
	"net/netip"
	"sync"
	"time"
)

const (
	maxOfSender = 100  // datagrams a second
	maxInAll    = 500  // the same, in one direction
	maxMessage  = 8900 // bytes; with its headers, an mDNS packet has at most 9,000
)

// limiter counts the datagrams of the current second. Only admitted ones count, so one sender cannot use up the share
// of the others, and the map is bounded.
type limiter struct {
	mu     sync.Mutex
	second time.Time
	all    int
	of     map[netip.Addr]int
}

func (l *limiter) admit(from netip.Addr) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now := time.Now(); now.Sub(l.second) >= time.Second {
		l.second, l.all, l.of = now, 0, map[netip.Addr]int{}
	}
	if l.all >= maxInAll || l.of[from] >= maxOfSender {
		return false
	}
	l.all++
	l.of[from]++
	return true
}

const (
	maxEntries  = 4096             // of a table
	maxOfOwner  = 64               // entries that one sender caused
	entryExpiry = 75 * time.Minute // the longest usual lifetime of an announcement
)

// table remembers what senders announced, within limits. The zero value is ready to use.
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

// put adds or renews an entry. At the owner's limit, it drops the owner's oldest entry; at the table's, the oldest of
// all.
func (t *table[K, V]) put(owner netip.Addr, key K, value V) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.entries == nil {
		t.entries, t.owned = map[K]entry[V]{}, map[netip.Addr]int{}
	}
	t.deleteLocked(key)
	if own := t.owned[owner] >= maxOfOwner; own || len(t.entries) >= maxEntries {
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
		if t.owned[e.owner]--; t.owned[e.owner] == 0 {
			delete(t.owned, e.owner)
		}
	}
}
