package hoststatus

import (
	"context"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/overlay"
)

const (
	snapshotTTL     = time.Second      // how long clients share one snapshot
	snapshotTimeout = 10 * time.Second // the time limit for taking one snapshot
)

// Snapshot holds the host's status and traffic counters at one moment.
type Snapshot struct {
	Host
	At time.Time
	// Traffic has the counters of the host's links to its endpoints and networks, by link; nil for
	// links inside containers.
	Traffic map[string]*datapath.Traffic
	// Uncounted is the error from reading the counters.
	Uncounted error
}

// Watch takes at most one snapshot per second, and shares it among all HTTP clients.
type Watch struct {
	host    func(context.Context) (Host, error)
	traffic func(each func(link string, t datapath.Traffic)) error

	lock chan struct{} // a channel of capacity 1, used as the lock that guards the field last
	last *Snapshot
}

// NewWatch returns a snapshot cache. host returns the document of `weft status`, and traffic calls each with the
// counters of every link of the host.
func NewWatch(host func(context.Context) (Host, error), traffic func(each func(link string, t datapath.Traffic)) error) *Watch {
	return &Watch{host: host, traffic: traffic, lock: make(chan struct{}, 1)}
}

// Snapshot returns the last snapshot if it is fresh, or takes a new one. The caller must not modify it. Canceling ctx
// does not abort a snapshot in progress, because other callers share it.
func (w *Watch) Snapshot(ctx context.Context) (*Snapshot, error) {
	select {
	case w.lock <- struct{}{}:
		defer func() { <-w.lock }()
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	if w.last != nil && time.Since(w.last.At) < snapshotTTL {
		return w.last, nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), snapshotTimeout)
	defer cancel()
	h, err := w.host(ctx)
	if err != nil {
		return nil, err
	}
	l := &Snapshot{Host: h, Traffic: make(map[string]*datapath.Traffic, len(h.Endpoints)+len(h.Networks))}
	for _, n := range h.Networks {
		l.Traffic[LinkOf(n)] = nil
	}
	for _, e := range h.Endpoints {
		l.Traffic[e.Link] = nil
	}
	counters := make([]datapath.Traffic, 0, len(l.Traffic))
	l.Uncounted = w.traffic(func(link string, t datapath.Traffic) {
		if c, ok := l.Traffic[link]; ok && c == nil {
			counters = append(counters, t)
			l.Traffic[link] = &counters[len(counters)-1]
		}
	})
	l.At = time.Now()
	w.last = l
	return l, nil
}

// LinkOf returns the link through which a network's containers reach others: its tunnel, its bridge
// or its parent.
func LinkOf(n status.Network) string {
	if n.Mode == record.ModeOverlay {
		return overlay.Tunnel(n.Link)
	}
	return n.Link
}
