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

// moves counts the changes of a host's address. The store has no member list, so two hosts with the same ID look like
// one host whose address keeps changing.
type moves struct {
	addrs []netip.Addr // the last two addresses
	times []time.Time  // the times of the last maxMoves changes
}

// note records the tunnel address of an advertisement.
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

// duplicate reports whether the address changes so often that two hosts must share the ID, and since when.
func (t *moves) duplicate(now time.Time) (since time.Time, ok bool) {
	if len(t.times) < maxMoves || now.Sub(t.times[0]) > moveTime {
		return time.Time{}, false
	}
	return t.times[0], true
}

// noteMove records an advertisement's address, to detect two hosts that write the same record; mu is held.
func (e *Etcd) noteMove(key string, p cluster.Advertisement) {
	t := e.moves[key]
	if t == nil {
		t = &moves{}
		e.moves[key] = t
	}
	now := e.Table.Now()
	if own, ok := e.Table.Advertisement(e.Table.Self, p.VNI); ok && p.Host == e.Table.Self && !own.Gone {
		t.note(own.VTEP, now) // this host's own last write does not arrive as an event, so add its address here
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

// Warnings returns a warning for each ID under which several hosts write.
func (e *Etcd) Warnings() []cluster.Warning {
	e.mu.Lock()
	defer e.mu.Unlock()
	found := map[string]cluster.Warning{}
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
		found[id] = cluster.DuplicateIDWarning(id, since, places)
	}
	return slices.SortedFunc(maps.Values(found), func(a, b cluster.Warning) int { return strings.Compare(a.Peer, b.Peer) })
}
