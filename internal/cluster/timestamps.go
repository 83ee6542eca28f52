package cluster

import (
	"slices"
	"time"
)

// nextTimestamp returns the current time, or one more than the latest timestamp seen (a
// hybrid logical clock). So timestamps also grow after a clock was set back, on every host
// that hears of the others'. mu is held.
func (t *Table) nextTimestamp() uint64 {
	now := t.Now().UnixNano()
	t.last = max(t.last, now)
	t.floor = max(t.floor+1, uint64(max(now, 0)))
	t.issued = max(t.issued, t.floor)
	return t.floor
}

// raise makes the next timestamp later than those of a checked advertisement; mu is held.
func (t *Table) raise(p Advertisement) {
	t.floor = max(t.floor, p.Version, p.Policy.Set)
	for _, e := range p.Endpoints {
		t.floor = max(t.floor, e.Timestamp)
	}
}

// restartPause is between two restarts of the versions.
const restartPause = time.Minute

// restart starts versions again from the clock after it was set back so far that other
// hosts, whose clocks are right, reject later ones; mu is held. If the clock is wrong only
// now, they answer with the version that they have, and [Table.outdo] continues from there.
// Their clocks may be the wrong ones and be set later: so it repeats until all accept the
// versions.
func (t *Table) restart() {
	now := t.Now()
	back := now.UnixNano() < t.last
	t.last = now.UnixNano()
	if t.floor <= Latest(now) || !back && now.Sub(t.restarted) < restartPause {
		return
	}
	t.floor, t.restarted = 0, now
	for _, o := range t.own {
		t.put(believable(o.Advertisement, Latest(now)))
	}
}

// believable replaces timestamps that other hosts would reject by the oldest one: the clock
// was wrong when they were made.
func believable(p Advertisement, until uint64) Advertisement {
	if p.Policy.Set > until {
		p.Policy.Set = 1
	}
	late := func(e Endpoint) bool { return e.Timestamp > until }
	if !slices.ContainsFunc(p.Endpoints, late) {
		return p
	}
	p.Endpoints = slices.Clone(p.Endpoints)
	for i := range p.Endpoints {
		if late(p.Endpoints[i]) {
			p.Endpoints[i].Timestamp = 1
		}
	}
	return p
}

// Timestamp returns one that is later than all that this host has seen.
func (t *Table) Timestamp() uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.nextTimestamp()
}
