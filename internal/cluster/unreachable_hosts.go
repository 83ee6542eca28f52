package cluster

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// Expire removes hosts that were unreachable for the grace time, and returns their names.
// It also removes withdrawals of this host of that age: all reachable hosts have them, and
// Merge supersedes an older advertisement that comes back later.
func (t *Table) Expire() (names []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.restart()
	for vni, o := range t.own {
		if o.Advertisement.Gone && t.Now().Sub(o.at) >= t.Grace {
			delete(t.own, vni)
		}
	}
	maps.DeleteFunc(t.forgotten, func(_ string, at time.Time) bool { return t.Now().Sub(at) >= t.Grace })
	for id, h := range t.hosts {
		if h.unreachable.IsZero() || t.Now().Sub(h.unreachable) < t.Grace {
			continue
		}
		t.touchAll(h)
		delete(t.hosts, id)
		names = append(names, cmp.Or(h.name, id))
	}
	slices.Sort(names)
	return names
}

// Forget removes an unreachable host before its grace time is over. For one grace time, reports about it are ignored
// unless it is heard directly again.
func (t *Table) Forget(id string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if h := t.hosts[id]; h != nil && !h.unreachable.IsZero() {
		t.touchAll(h)
		delete(t.hosts, id)
		t.forgotten[id] = t.Now()
	}
}
