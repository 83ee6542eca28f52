package cluster

import (
	"errors"
	"slices"
	"time"
)

// maxClockSkew is how far another host's version or timestamp may be ahead of this host's clock. Each value must
// exceed the previous one, so accepting one from the far future would block all later updates.
const maxClockSkew = time.Hour

// skewMargin is how far below the maxClockSkew limit another host's timestamp must be for this host to advance its
// logical clock past it. Closer to the limit, other hosts would reject the result.
const skewMargin = uint64(time.Minute)

// Latest returns the highest version or timestamp that is accepted now.
func Latest(now time.Time) uint64 { return uint64(max(now.Add(maxClockSkew).UnixNano(), 0)) }

// ErrAhead rejects a version or timestamp above Latest.
var ErrAhead = errors.New("the clocks of the two hosts differ by more than an hour")

// nextTimestamp returns the current time, or one more than the latest timestamp seen (a hybrid logical clock). So
// timestamps keep growing after a clock was set back, and exceed those received from other hosts; mu is held.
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

// restartPause is the minimum time between two resets of the version counter, unless the clock is set back.
const restartPause = time.Minute

// restart resets the version counter to the clock's time if it is so far ahead that hosts with a correct clock reject
// the versions; mu is held. If the clock was right before and is wrong now, other hosts reply with the version that
// they have, and [Table.supersede] continues from that version. Their clocks may also be wrong and be corrected later,
// so the reset repeats until all hosts accept the versions.
func (t *Table) restart() {
	now := t.Now()
	back := now.UnixNano() < t.last
	t.last = now.UnixNano()
	if t.floor <= Latest(now) || !back && now.Sub(t.restarted) < restartPause {
		return
	}
	t.floor, t.restarted = 0, now
	for _, o := range t.own {
		t.put(clampTimestamps(o.Advertisement, Latest(now)))
	}
}

// CheckClock restarts this host's versions if its clock was ahead. Expire does that too.
func (t *Table) CheckClock() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.restart()
}

// clampTimestamps replaces timestamps that other hosts would reject by the oldest possible one. They were issued while
// the clock was wrong.
func clampTimestamps(p Advertisement, until uint64) Advertisement {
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

// Timestamp returns a timestamp later than all that this host has seen.
func (t *Table) Timestamp() uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.nextTimestamp()
}
