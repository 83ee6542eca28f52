package addresswatch

import (
	"net/netip"
	"sync"
	"time"

	"github.com/weftnet/weft/driver/internal/probe"
	"github.com/weftnet/weft/internal/datapath"
)

// answerTime is the wait for the answer to a probe or an announcement. A device that saves power needs up to 2 s.
const answerTime = 3 * time.Second

// State is what is known about the addresses of one endpoint. The zero value is that of a container without a conflict.
type State struct {
	mu sync.Mutex

	// unchecked is set from a start without a carrier until the LAN has had the chance to object. Only then does a
	// container give way. reachedLAN is set once frames have passed the switch, and unanswered counts from then on.
	unchecked, reachedLAN bool
	unanswered            int
	// hearsItself is set if the container's own frames come back to the link.
	hearsItself bool

	announceNow, announceWhenAsked bool
	announced                      time.Time
	carrierChanges                 *int // the link's count when it was last read

	copyHost datapath.MAC // the host that runs a copy, or zero
	copy     inquiry
	verify   bool      // whether a probe has to decide about giving way
	verified time.Time // when the last such probe was due
	gaveWay  bool

	devices map[netip.Addr]*inquiry
}

// inquiry follows another holder of an address until it has gone. A holder seldom broadcasts, so its silence alone
// proves nothing.
type inquiry struct {
	heard    time.Time // when the holder last showed itself
	asked    time.Time // when the open question has left, or zero
	schedule probe.Schedule
}

// hear notes a sign of the holder, which saves the next question.
func (q *inquiry) hear(now time.Time) {
	q.heard = now
	q.schedule = q.schedule.Postponed(now)
}

func (q *inquiry) due(now time.Time) bool { return q.schedule.Due(probe.Signs{}, now) }

func (q *inquiry) scheduleNext(now time.Time) { q.schedule = q.schedule.After(probe.Signs{}, now) }

// hasGone closes a question whose time is over. It reports whether the holder has been silent since a while before it.
func (q *inquiry) hasGone(now time.Time, while time.Duration) bool {
	if q.asked.IsZero() || now.Sub(q.asked) < answerTime {
		return false
	}
	silence := q.asked.Sub(q.heard)
	q.asked = time.Time{}
	return silence > while
}

// StartedUnchecked records that the container has started while no probe could leave the host.
func (s *State) StartedUnchecked() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.uncheckLocked()
}

// The caller holds s.mu.
func (s *State) uncheckLocked() {
	s.unchecked = true
	s.reachedLAN = false
	s.unanswered = 0
}

// ReachedLAN records that a later probe has reached the LAN.
func (s *State) ReachedLAN() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.reachedLAN = true
}

// AnnounceWhenAsked leaves an announcement for the first request from the LAN, which shows that frames pass.
func (s *State) AnnounceWhenAsked() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.announceWhenAsked = true
}

// Copy reports whether another host runs a copy of the container. host is zero if only an earlier process knew it.
func (s *State) Copy() (host datapath.MAC, gaveWay, found bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.copyHost, s.gaveWay, s.hasCopyLocked()
}

// isCheckingLocked reports whether the announcements that an unchecked start has lost are being repeated.
// The caller holds s.mu.
func (s *State) isCheckingLocked() bool { return s.unchecked && s.reachedLAN && !s.hasCopyLocked() }

// The caller holds s.mu.
func (s *State) hasCopyLocked() bool { return s.gaveWay || s.copyHost != datapath.MAC{} }
