package clock

import (
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

func TestOffsetAdvancesClockAndTimers(t *testing.T) {
	file := filepath.Join(t.TempDir(), "offset")
	FollowOffset(file)
	t.Cleanup(func() { offsetFile.Store(nil) })
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		timer := After(time.Hour)
		synctest.Wait()
		if err := os.WriteFile(file, []byte("2h"), 0o600); err != nil {
			t.Fatal(err)
		}
		fired := <-timer
		if got, want := fired.Sub(began), 2*time.Hour+pollInterval; got != want {
			t.Errorf("the timer fired after %s, want %s", got, want)
		}
	})
}

const year = 365 * 24 * time.Hour

var steps = []time.Duration{-year, -time.Hour, 0, time.Hour, year}

func TestShiftDateLeavesMonotonicReading(t *testing.T) {
	now := time.Now()
	for _, step := range steps {
		shifted := ShiftDate(now, step)
		if passed, byDate := shifted.Sub(now), shifted.UTC().Sub(now); passed != 0 || byDate != step {
			t.Errorf("a shift by %s lets %s pass, and moves the date by %s", step, passed, byDate)
		}
	}
}

func TestOffsetShiftsDateBackAndForth(t *testing.T) {
	file := filepath.Join(t.TempDir(), "offset")
	FollowOffset(file)
	t.Cleanup(func() { offsetFile.Store(nil) })
	began := Now()
	for _, step := range steps {
		if err := os.WriteFile(file, []byte("7h "+step.String()), 0o600); err != nil {
			t.Fatal(err)
		}
		now := Now()
		if passed, got := now.Sub(began).Truncate(time.Hour), Step(began, now); passed != 7*time.Hour || got != step {
			t.Errorf("%s have passed with a step of %s, want 7h and %s", passed, got, step)
		}
	}
}

func TestAgeSurvivesRecordAndStepsOfDate(t *testing.T) {
	event := time.Now()
	for _, step := range steps {
		now := ShiftDate(event.Add(time.Minute), step)
		stored := Date(event, now)
		if age := now.UTC().Sub(stored); age != time.Minute || stored.Location() != time.UTC {
			t.Errorf("after a step of %s, the date %s is %s ago", step, stored, age)
		}
		later := ShiftDate(now.Add(time.Minute), step)
		if age := later.Sub(FromDate(stored, now)); age != 2*time.Minute {
			t.Errorf("after another step of %s, the age is %s", step, age)
		}
	}
	if got := FromDate(event.UTC().Add(year), event); !got.Equal(event) {
		t.Errorf("a date in the future counts as %s, want %s", got, event)
	}
}

func TestNotBeforeKeepsOrderAfterDateIsSetBack(t *testing.T) {
	now := time.Now()
	past, ahead := now.UTC().Add(-time.Hour), now.UTC().Add(time.Hour)
	if got := NotBefore(now, past, now); !got.Equal(now) {
		t.Errorf("without a step: %s, want %s", got, now)
	}
	if got, want := NotBefore(now, ahead, past, ahead), ahead.Add(time.Nanosecond); !got.Equal(want) {
		t.Errorf("after a step: %s, want %s", got, want)
	}
}
