package etcd

import (
	"fmt"
	"maps"
	"strings"
	"time"

	"github.com/weftnet/weft/internal/clock"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/store"
)

// heard handles the creation or the end of a host's lease; mu is held.
func (e *Etcd) heard(id, name string, there bool) {
	if !there {
		e.since[id] = e.Table.Now()
		e.Table.Unreachable(id)
		return
	}
	delete(e.since, id)
	e.Table.Heard(id, name)
	e.mergeIf(func(p cluster.Advertisement) bool { return p.Host == id }) // the Table may have expired the host's advertisements
}

// unreachable handles a record that says since when a host is unreachable; mu is held.
func (e *Etcd) unreachable(id string, value []byte) {
	date, err := time.Parse(time.RFC3339, string(value))
	if err != nil {
		e.logRejected(fmt.Errorf("record %q: not a time: %w", unreachableKeys+id, err))
		return
	}
	t := clock.FromDate(date, e.Table.Now())
	if old, ok := e.since[id]; e.isAlive(id) || ok && old.Before(t) {
		return
	}
	e.since[id] = t
	e.mergeIf(func(p cluster.Advertisement) bool { return p.Host == id })
}

// noteMissingHost records since when the host of an advertisement is unreachable, even for a network that this host
// lacks. If the network is created here later, it need not wait a grace time for a dead host; mu is held.
func (e *Etcd) noteMissingHost(ev store.Event) {
	rest, ok := strings.CutPrefix(ev.Key, advertisementKeys)
	_, id, _ := strings.Cut(rest, "/")
	if !ok || ev.Deleted || id == e.Table.Self || !cluster.IsID(id) || e.isAlive(id) {
		return
	}
	if _, ok := e.since[id]; !ok {
		e.since[id] = e.Table.Now()
	}
}

func (e *Etcd) isAlive(id string) bool {
	_, ok := e.stored[aliveKeys+id]
	return ok
}

// unreachableFor returns how long a host has been unreachable. The time counts only once the store has a record of it,
// because a store that refuses that record also refuses the host's lease; mu is held.
func (e *Etcd) unreachableFor(id string) time.Duration {
	_, recorded := e.stored[unreachableKeys+id]
	if t, ok := e.since[id]; ok && recorded {
		return e.Table.Now().Sub(t)
	}
	return 0
}

// expire removes hosts that were unreachable for the grace time, and their deleted
// advertisements.
func (e *Etcd) expire() {
	names := e.Table.Expire()
	for _, name := range names {
		e.Log.WithField("host", name).Warnf("unreachable for %v: removed the forwarding entries to its containers", e.Table.Grace)
	}
	if len(names) == 0 {
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	maps.DeleteFunc(e.advertisements, func(_ string, p cluster.Advertisement) bool { return p.Gone && !e.Table.Knows(p.Host) })
}
