package cluster

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// Heard marks a host as reachable.
func (t *Table) Heard(id, name string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if id == t.Self {
		return
	}
	h := t.hosts[id]
	if h == nil {
		if len(t.hosts) >= MostHosts {
			return
		}
		h = newHost()
		t.hosts[id] = h
	}
	if !h.heard {
		h.heard = true
		t.touchAll(h) // the host's timestamps now count in address conflicts
	}
	name = Sanitize(name)
	if h.name != name {
		h.name = name
		t.touchAll(h)
	}
	if !h.unreachable.IsZero() {
		h.unreachable, h.guessed = time.Time{}, false
		clear(h.lost)
		t.touchAll(h)
	}
}

// Unreachable marks a host as unreachable.
func (t *Table) Unreachable(id string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if h := t.hosts[id]; h != nil && h.unreachable.IsZero() {
		h.unreachable = t.Now()
		t.touchAll(h) // an unreachable host causes no address conflicts
	}
}

func (h *host) unreachableFor(now time.Time) time.Duration {
	if h.unreachable.IsZero() {
		return 0
	}
	return max(now.Sub(h.unreachable), 1)
}

// maxTransit is how long a message may be in transit. Without this tolerance, each report about a dead host would move
// the start of its outage a little later.
const maxTransit = 10 * time.Second

// age updates the start of a host's outage from another host's report. The most recent contact counts, and a guessed
// time never overrides a known one.
func (h *host) age(since time.Time, guessed bool) {
	switch {
	case h.unreachable.IsZero() || guessed:
	case h.guessed || since.Sub(h.unreachable) > maxTransit:
		h.unreachable, h.guessed = since, false
	}
}

// OfUnreachable returns the advertisements of unreachable hosts for these networks.
func (t *Table) OfUnreachable(vnis []uint32) []Report {
	t.mu.Lock()
	defer t.mu.Unlock()
	var list []Report
	for _, h := range t.hosts {
		if h.unreachable.IsZero() {
			continue
		}
		for _, vni := range vnis {
			if p, ok := h.advertisements[vni]; ok {
				list = append(list, Report{Advertisement: p, Unreachable: h.unreachableFor(t.Now()), Guessed: h.guessed})
			}
		}
	}
	return list
}

// isOverdue reports whether a host has been unreachable for the grace time.
func (t *Table) isOverdue(h *host) bool {
	return !h.unreachable.IsZero() && t.Now().Sub(h.unreachable) >= t.Grace
}

// HasOverdueHost reports whether Expire would remove a host.
func (t *Table) HasOverdueHost() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, h := range t.hosts {
		if t.isOverdue(h) {
			return true
		}
	}
	return false
}

// Expire removes hosts that were unreachable for the grace time, and returns their names. It also removes this host's
// network withdrawals once they are that old: all reachable hosts have them, and Merge supersedes an older
// advertisement that comes back later.
func (t *Table) Expire() (names []string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.restart()
	for vni, o := range t.own {
		if o.Advertisement.Gone && t.Now().Sub(o.at) >= t.Grace {
			delete(t.own, vni)
		}
	}
	maps.DeleteFunc(t.removedHosts, func(_ string, at time.Time) bool { return t.Now().Sub(at) >= t.Grace })
	for id, h := range t.hosts {
		if !t.isOverdue(h) {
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
// unless it is in direct contact again.
func (t *Table) Forget(id string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if h := t.hosts[id]; h != nil && !h.unreachable.IsZero() {
		t.touchAll(h)
		delete(t.hosts, id)
		t.removedHosts[id] = t.Now()
	}
}
