package leases

import (
	"context"
	"encoding/json"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/weftnet/weft/internal/clock"
	"github.com/weftnet/weft/internal/store"
)

// A server counts the time that passes, whatever this host's date says. So in memory, a lease ages by the monotonic
// clock, and by the time for which the machine was suspended. Only its record has a date.

// withDate returns a lease as it is stored and shown.
func (r Record) withDate(now time.Time) Record {
	r.Lease.Granted = clock.Date(r.Lease.Granted, now)
	return r
}

// fromDate undoes [Record.withDate].
func (r Record) fromDate(now time.Time) Record {
	r.Lease.StoredDate = r.Lease.Granted
	r.Lease.Granted = clock.FromDate(r.Lease.Granted, now)
	return r
}

// suspendCounter knows how much of the machine's time in suspend the leases have aged by.
type suspendCounter struct {
	mu      sync.Mutex
	begun   bool // a suspend before the first count is part of the stored dates
	counted time.Duration
}

// CountSuspend ages all leases by the time for which the machine was suspended since the last call. Call it before
// a lease enters or leaves the pools with a date, which already includes that time. It takes the locks of all pools.
func (m *Manager) CountSuspend() {
	m.suspend.mu.Lock()
	defer m.suspend.mu.Unlock()
	total := m.Asleep()
	slept := total - m.suspend.counted
	if m.suspend.begun && slept >= time.Second {
		for _, t := range m.tables() {
			t.age(func(Record) time.Duration { return slept })
		}
	}
	m.suspend.begun = true
	m.suspend.counted = total
}

// age makes each lease of a pool, in use or saved, older by the time that a function returns for it.
func (t *Table) age(by func(Record) time.Duration) {
	t.Lock()
	defer t.Unlock()
	for _, l := range t.leases {
		d := by(l.Record)
		l.Lease.Granted = l.Lease.Granted.Add(-d)
		l.Next = l.Next.Add(-d)
	}
	for a, r := range t.saved {
		r.Lease.Granted = r.Lease.Granted.Add(-by(r.Record))
		t.saved[a] = r
	}
}

// FollowDate corrects the records of all leases if the date was set since the last call, because the next process has
// only their dates. A lease from an earlier process may turn out to be older than it seemed: a board without a battery
// boots with the date of its shutdown. Only one call may run at a time.
func (m *Manager) FollowDate(ctx context.Context) {
	before, now := m.dateChecked, m.now()
	m.dateChecked = now
	if clock.Step(before, now) == 0 {
		return
	}
	m.CountSuspend() // A suspend advances the date too.
	for _, t := range m.tables() {
		t.age(func(r Record) time.Duration { return r.hiddenAge(now) })
		if err := t.rewriteRecords(ctx); err != nil {
			m.log.WithField("pool", t.subnet.String()).WithError(err).Debug("recording the leases with the new date failed")
		}
	}
}

// hiddenAge returns how much older a lease is by its stored date than by the monotonic clock.
func (r Record) hiddenAge(now time.Time) time.Duration {
	if r.Lease.StoredDate.IsZero() {
		return 0
	}
	return max(now.Sub(r.Lease.StoredDate)-now.Sub(r.Lease.Granted), 0)
}

// rewriteRecords writes the existing records of a pool again. It holds the pool's lock, so that it restores none that a
// release deletes.
func (t *Table) rewriteRecords(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, writeTime)
	defer cancel()
	t.records.Lock()
	defer t.records.Unlock()
	t.Lock()
	defer t.Unlock()
	stored, err := t.manager.disk.List(ctx, t.key)
	if err != nil {
		return err
	}
	var batch store.Batch
	for _, old := range stored {
		a, _ := netip.ParseAddr(strings.TrimPrefix(old.Key, t.key)) // The zero Addr has no lease.
		r, ok := t.Last(a)
		if !ok || !t.Settled(a) {
			continue
		}
		value, err := json.Marshal(r.withDate(t.manager.now()))
		if err != nil {
			return err
		}
		batch.Set = append(batch.Set, store.Record{Key: old.Key, Value: value})
	}
	if len(batch.Set) == 0 {
		return nil
	}
	_, err = t.manager.disk.Write(ctx, batch)
	return err
}
