package etcd

import (
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/internal/cluster"
)

const (
	// maxMoves is how many address changes of a host within moveTime indicate a duplicate ID. A host that really moves
	// changes its address once.
	maxMoves = 3
	moveTime = 2 * time.Minute
)

// moves counts the changes of a host's address. A store shows no members, so two hosts with
// one ID look like one that moves all the time.
type moves struct {
	addrs []netip.Addr // the last two
	times []time.Time  // of the last maxMoves changes
}

// note adds the address of an advertisement.
func (t *moves) note(a netip.Addr, now time.Time) {
	if n := len(t.addrs); n > 0 && t.addrs[n-1] == a {
		return
	} else if n > 0 {
		t.times = append(t.times, now)
	}
	t.addrs = append(t.addrs, a)
	t.addrs = t.addrs[max(0, len(t.addrs)-2):]
	t.times = t.times[max(0, len(t.times)-maxMoves):]
}

// duplicate reports whether these are two hosts, and since when.
func (t *moves) duplicate(now time.Time) (since time.Time, ok bool) {
	if len(t.times) < maxMoves || now.Sub(t.times[0]) > moveTime {
		return time.Time{}, false
	}
	return t.times[0], true
}

// noteMove looks for two hosts that write one record; mu is held.
func (e *Etcd) noteMove(key string, p cluster.Advertisement) {
	t := e.moves[key]
	if t == nil {
		t = &moves{}
		e.moves[key] = t
	}
	now := e.Table.Now()
	if own, ok := e.Table.Advertisement(e.Table.Self, p.VNI); ok && p.Host == e.Table.Self && !own.Gone {
		t.note(own.VTEP, now) // what this host wrote last does not come back to it
	}
	if !p.Gone {
		t.note(p.VTEP, now)
	}
}

// hasDuplicate reports whether another host writes the records of this one.
func (e *Etcd) hasDuplicate() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	for key, t := range e.moves {
		if _, ok := t.duplicate(e.Table.Now()); ok && strings.HasSuffix(key, "/"+e.Table.Self) {
			return true
		}
	}
	return false
}

// Troubles returns the hosts that write one record.
func (e *Etcd) Troubles() []cluster.Trouble {
	e.mu.Lock()
	defer e.mu.Unlock()
	found := map[string]cluster.Trouble{}
	for key, t := range e.moves {
		since, ok := t.duplicate(e.Table.Now())
		id := key[strings.LastIndexByte(key, '/')+1:]
		if _, had := found[id]; !ok || had {
			continue
		}
		var places []string
		for _, a := range t.addrs {
			places = append(places, a.String())
		}
		found[id] = cluster.DuplicateTrouble(id, since, places)
	}
	return slices.SortedFunc(maps.Values(found), func(a, b cluster.Trouble) int { return strings.Compare(a.Peer, b.Peer) })
}
