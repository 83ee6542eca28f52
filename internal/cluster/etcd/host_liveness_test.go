package etcd

import (
	"testing"
	"time"

	"github.com/weftnet/weft/internal/clock"
	"github.com/weftnet/weft/internal/store"
)

// loseLease ends the lease of host b.
func (e *Etcd) loseLease() {
	e.event(store.Event{Key: aliveKeys + "b", Rev: 1000, Deleted: true})
}

// Another host has recorded the date at which the lease ended.
func TestGraceTimeFromRecordIgnoresLaterStepsOfDate(t *testing.T) {
	for _, step := range []time.Duration{-time.Hour, time.Hour} {
		e, _ := newFakeStore(t)
		now := time.Now()
		e.Table.Now = func() time.Time { return now }
		e.loseLease()
		date := now.UTC().Add(-time.Minute).Format(time.RFC3339)
		e.event(store.Event{Key: unreachableKeys + "b", Value: []byte(date), Rev: 1001})
		now = clock.ShiftDate(now, step)
		if got := e.unreachableFor("b").Truncate(time.Minute); got != time.Minute {
			t.Errorf("after a step of %s, the host is unreachable for %s, want a minute", step, got)
		}
	}
}

func TestRecordOfUnreachableHostFollowsStepOfDate(t *testing.T) {
	for _, step := range []time.Duration{-time.Hour, time.Hour} {
		e, s := newFakeStore(t)
		now := time.Now()
		e.Table.Now = func() time.Time { return now }
		e.loseLease()
		now = clock.ShiftDate(now.Add(time.Minute), step)
		e.changed(t)
		want := now.UTC().Add(-time.Minute).Format(time.RFC3339)
		if got := string(s.records[unreachableKeys+"b"].Value); got != want {
			t.Errorf("after a step of %s, the record has %q, want %q", step, got, want)
		}
	}
}
