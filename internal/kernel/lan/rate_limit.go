package lan

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/supervise"
)

// By default, a switch with dynamic ARP inspection shuts a port that sends more than 15 ARP frames in a second.
const (
	// rateWindow is a second, and a margin for frames that a queue delays.
	rateWindow = 1050 * time.Millisecond
	// ownLimit is the most frames that weft sends in rateWindow.
	ownLimit = 10
	// portLimit also counts the frames that starting containers cause. It leaves one for the host itself.
	portLimit = 14
	// backgroundLimit replaces portLimit for frames that can wait. It leaves room for a whole start.
	backgroundLimit = 6

	// quietTime is the pause in the probes of starts after which a burst counts as over, and frames that can wait are sent.
	quietTime = 300 * time.Millisecond
	// spareFrames must remain free for other containers' probes after an announcement that could also wait.
	spareFrames = 2

	// startDelay is the time that the engine is given to set the container's interface up.
	startDelay      = 300 * time.Millisecond
	firstSecond     = startDelay + time.Second
	engineAnnounces = startDelay + 3*time.Second

	// recheckInterval is how often the first frame of the queue checks whether it may be sent.
	recheckInterval = 10 * time.Millisecond
)

// frameKind decides a frame's priority, and which limits apply to it.
type frameKind int

const (
	urgentAnnouncement frameKind = iota
	knownProbe                   // the only frame for a known address
	earlyProbe                   // a frame of a whole probe, except the last
	lastProbe                    // the frame of a whole or split probe after which the container starts
	backgroundAnnouncement
	backgroundProbe // a frame for a container that runs already
)

// priority is lowest for the frames that go first. The probes of starts share one, so that none can starve.
func (k frameKind) priority() int {
	if k == urgentAnnouncement {
		return 0
	}
	if k == backgroundAnnouncement || k == backgroundProbe {
		return 2
	}
	return 1
}

// RateLimit paces a host's ARP frames, and separately its neighbor discovery. It serves all links, because VLANs,
// bridges and bonds can lead several of them to one switch port. The zero RateLimit is ready for use.
type RateLimit struct{ arp, neighborDiscovery frameQueue }

func (r *RateLimit) queueFor(a netip.Addr) *frameQueue {
	if a.Is4() {
		return &r.arp
	}
	return &r.neighborDiscovery
}

// Starting notes that the engine is about to set up the interface of the container with an address. It reports whether
// the first announcement is due now, and if so, keeps room for it.
func (r *RateLimit) Starting(a netip.Addr, s datapath.Start) (announceNow bool) {
	q := r.queueFor(a)
	q.mu.Lock()
	defer q.mu.Unlock()
	start := q.expectStartLocked(a, s)
	if s.Announce == datapath.AnnounceUnlessBusy {
		own, atPort := q.countWithNextFrameLocked(time.Now())
		start.announcementDue = own+spareFrames <= ownLimit && atPort+spareFrames <= portLimit
	}
	return start.announcementDue
}

// Announce calls send when an announcement of the address is allowed. If send fails, no frame is counted.
func (r *RateLimit) Announce(ctx context.Context, a netip.Addr, urgent bool, send func() error) error {
	f := &queuedFrame{kind: backgroundAnnouncement, addr: a, due: time.Now(), send: send}
	if urgent {
		f.kind = urgentAnnouncement
	}
	return r.queueFor(a).sendInTurn(ctx, f)
}

// frameQueue is the rate limit of one IP family.
type frameQueue struct {
	mu      sync.Mutex // mu is held while a frame is sent, so that a stalled sender cannot exceed the limit
	waiting []*queuedFrame
	sent    []time.Time
	starts  map[netip.Addr]*containerStart
	// lastProbed is when the last frame was sent for which a container has waited.
	lastProbed time.Time
}

type queuedFrame struct {
	kind  frameKind
	addr  netip.Addr
	due   time.Time
	start datapath.Start // start follows a knownProbe or a lastProbe
	wait  time.Duration  // wait is the time for a reply to a probe, before which no container starts
	send  func() error
	first chan struct{} // first signals that the frame has become the first of the queue
}

// containerStart stands for the frames that a start causes. They are estimated rather than captured: otherwise a
// container that scans the LAN would keep all others from starting.
type containerStart struct {
	at              time.Time
	engineSilent    bool
	announcementDue bool // whether room is kept for weft's announcement; once that is sent, it counts as sent
}

func newContainerStart(s datapath.Start) *containerStart {
	return &containerStart{at: time.Now(), engineSilent: s.EngineSilent, announcementDue: s.Announce == datapath.AnnounceAtStart}
}

// frames returns the most frames that the start adds to any second that includes a moment.
func (s *containerStart) frames(moment time.Time) (count int) {
	age := moment.Sub(s.at)
	if !s.engineSilent && age < engineAnnounces {
		count++ // Docker 28 and later announce the address at once, and after one and two seconds.
	}
	if age >= firstSecond {
		return count
	}
	count++ // The container asks for its gateway.
	if s.announcementDue {
		count++
	}
	return count
}

// sendInTurn waits until a frame is the first of the queue and within the limits, and sends it.
func (q *frameQueue) sendInTurn(ctx context.Context, f *queuedFrame) error {
	q.add(f)
	defer q.remove(f)
	for ctx.Err() == nil {
		var recheck <-chan time.Time
		q.mu.Lock()
		if q.waiting[0] == f {
			if q.allowsLocked(f) {
				defer q.mu.Unlock()
				return q.sendLocked(f)
			}
			recheck = time.After(recheckInterval)
		}
		q.mu.Unlock()
		select {
		case <-ctx.Done():
		case <-f.first:
		case <-recheck:
		}
	}
	return ctx.Err()
}

func (q *frameQueue) add(f *queuedFrame) {
	f.first = make(chan struct{}, 1)
	q.mu.Lock()
	defer q.mu.Unlock()
	q.waiting = append(q.waiting, f)
	slices.SortStableFunc(q.waiting, func(a, b *queuedFrame) int {
		return cmp.Or(cmp.Compare(a.kind.priority(), b.kind.priority()), a.due.Compare(b.due))
	})
}

func (q *frameQueue) remove(f *queuedFrame) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.waiting = slices.DeleteFunc(q.waiting, func(other *queuedFrame) bool { return other == f })
	if len(q.waiting) > 0 {
		supervise.Wake(q.waiting[0].first)
	}
}

// allowsLocked reports whether a frame may be sent now.
func (q *frameQueue) allowsLocked(f *queuedFrame) bool {
	now := time.Now()
	own, atPort := q.countWithNextFrameLocked(now)
	if own > ownLimit {
		return false
	}
	switch f.kind {
	case earlyProbe:
		return atPort <= portLimit
	case lastProbe:
		_, atStart := q.countWithNextFrameLocked(now.Add(f.wait))
		return atPort <= portLimit && atStart+newContainerStart(f.start).frames(now) <= portLimit
	case backgroundAnnouncement, backgroundProbe:
		return atPort <= backgroundLimit && time.Since(q.lastProbed) >= quietTime
	case urgentAnnouncement, knownProbe:
	}
	return true
}

// countWithNextFrameLocked returns the most frames in any second that includes a moment, if one more is sent now:
// weft's own, and all at the switch port. The moment is now, or a little later.
func (q *frameQueue) countWithNextFrameLocked(moment time.Time) (own, atPort int) {
	q.sent = slices.DeleteFunc(q.sent, func(at time.Time) bool { return time.Since(at) >= rateWindow })
	maps.DeleteFunc(q.starts, func(_ netip.Addr, s *containerStart) bool { return time.Since(s.at) >= engineAnnounces })
	own = 1
	for _, at := range q.sent {
		if moment.Sub(at) < rateWindow {
			own++
		}
	}
	atPort = own
	for _, s := range q.starts {
		atPort += s.frames(moment)
	}
	return own, atPort
}

func (q *frameQueue) sendLocked(f *queuedFrame) error {
	if err := f.send(); err != nil {
		return err
	}
	q.sent = append(q.sent, time.Now())
	switch f.kind {
	case earlyProbe:
		q.lastProbed = time.Now()
	case knownProbe, lastProbe:
		q.lastProbed = time.Now()
		q.expectStartLocked(f.addr, f.start)
	case urgentAnnouncement, backgroundAnnouncement:
		if s := q.starts[f.addr]; s != nil {
			s.announcementDue = false
		}
	case backgroundProbe:
	}
	return nil
}

func (q *frameQueue) expectStartLocked(a netip.Addr, s datapath.Start) *containerStart {
	if q.starts == nil {
		q.starts = map[netip.Addr]*containerStart{}
	}
	q.starts[a] = newContainerStart(s)
	return q.starts[a]
}
