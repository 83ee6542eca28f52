package lan

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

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

	// startFrames is what a start adds in its first second: weft's announcement, the engine's, and the container's
	// request for its gateway. Docker 28 and later repeat their announcement after one and two seconds.
	startFrames = 3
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
	lastProbe                    // the frame after which the container starts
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

// Starting notes that the engine is about to set up the interface of the container with an address.
func (r *RateLimit) Starting(a netip.Addr) {
	q := r.queueFor(a)
	q.mu.Lock()
	defer q.mu.Unlock()
	q.expectStartLocked(a)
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
}

type queuedFrame struct {
	kind  frameKind
	addr  netip.Addr
	due   time.Time
	send  func() error
	first chan struct{} // first signals that the frame has become the first of the queue
}

// containerStart stands for the frames that a start causes. They are estimated rather than captured: otherwise a
// container that scans the LAN would keep all others from starting.
type containerStart struct {
	at        time.Time
	announced bool // whether weft has sent its own announcement, which then counts as sent
}

// sendInTurn waits until a frame is the first of the queue and within the limits, and sends it.
func (q *frameQueue) sendInTurn(ctx context.Context, f *queuedFrame) error {
	q.add(f)
	defer q.remove(f)
	for ctx.Err() == nil {
		var recheck <-chan time.Time
		q.mu.Lock()
		if q.waiting[0] == f {
			if q.allowsLocked(f.kind) {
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
func (q *frameQueue) allowsLocked(kind frameKind) bool {
	q.sent = slices.DeleteFunc(q.sent, func(at time.Time) bool { return time.Since(at) >= rateWindow })
	own := len(q.sent) + 1
	if own > ownLimit {
		return false
	}
	atPort := own + q.framesOfStartsLocked()
	switch kind {
	case earlyProbe:
		return atPort <= portLimit
	case lastProbe:
		return atPort+startFrames <= portLimit
	case backgroundAnnouncement, backgroundProbe:
		return atPort <= backgroundLimit
	case urgentAnnouncement, knownProbe:
	}
	return true
}

// framesOfStartsLocked returns the most frames that recent starts add to any second that includes this moment.
func (q *frameQueue) framesOfStartsLocked() (count int) {
	maps.DeleteFunc(q.starts, func(_ netip.Addr, s *containerStart) bool { return time.Since(s.at) >= engineAnnounces })
	for _, s := range q.starts {
		switch {
		case time.Since(s.at) >= firstSecond:
			count++
		case s.announced:
			count += startFrames - 1
		default:
			count += startFrames
		}
	}
	return count
}

func (q *frameQueue) sendLocked(f *queuedFrame) error {
	if err := f.send(); err != nil {
		return err
	}
	q.sent = append(q.sent, time.Now())
	switch f.kind {
	case knownProbe, lastProbe:
		q.expectStartLocked(f.addr)
	case urgentAnnouncement, backgroundAnnouncement:
		if s := q.starts[f.addr]; s != nil {
			s.announced = true
		}
	case earlyProbe, backgroundProbe:
	}
	return nil
}

func (q *frameQueue) expectStartLocked(a netip.Addr) {
	if q.starts == nil {
		q.starts = map[netip.Addr]*containerStart{}
	}
	q.starts[a] = &containerStart{at: time.Now()}
}
