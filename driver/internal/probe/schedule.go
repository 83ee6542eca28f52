package probe

import "time"

// The pause between probes doubles while nothing changes, because a router may stay away for days.
const (
	firstPause = 10 * time.Second
	maxPause   = 10 * time.Minute
)

// Signs change when the LAN may have returned.
type Signs struct {
	CarrierChanges             int
	LeaseInDoubt, LeaseRefused bool
}

// Schedule times the probes of one container. With the zero Schedule, a probe is due.
type Schedule struct {
	signs Signs
	pause time.Duration
	next  time.Time
}

// Due reports whether it is time for a probe.
func (s Schedule) Due(signs Signs, now time.Time) bool {
	return signs != s.signs || !now.Before(s.next)
}

// After returns the schedule after a probe that has left doubt.
func (s Schedule) After(signs Signs, now time.Time) Schedule {
	pause := firstPause
	if signs == s.signs {
		pause = min(max(2*s.pause, firstPause), maxPause)
	}
	return Schedule{signs: signs, pause: pause, next: now.Add(pause)}
}

// Postponed returns the schedule after news that saves a probe.
func (s Schedule) Postponed(now time.Time) Schedule {
	s.pause = max(s.pause, firstPause)
	s.next = now.Add(s.pause)
	return s
}
