// Package recorder keeps the lists of who has connected to whom, for `weft connections`. The lists are in memory only.
//
// The firewall records connections by address, and addresses are reused. So the recorder reads them regularly, whenever a
// container comes or goes on any host, and before a policy changes.
//
// Entry points: [New], [Recorder.Run], [Recorder.Record], [Recorder.Connections].
package recorder

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/driver/policy/connections"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/supervise"
)

// readInterval is the longest time between two reads while a network records, and minReadPause the shortest.
const readInterval, minReadPause = 10 * time.Second, 100 * time.Millisecond

// Host is the recorder's view of the kernel.
type Host interface {
	// Attempts returns the connections that the firewall has recorded lately.
	Attempts(ctx context.Context) (map[datapath.Attempt]datapath.AttemptCount, error)
	// Addresses returns the host's addresses by interface, also those on weft's own links.
	Addresses(ctx context.Context) (map[string][]netip.Prefix, error)
	// OnLinkPrefixes lists the IPv6 prefixes of the host's links.
	OnLinkPrefixes(ctx context.Context) ([]netip.Prefix, error)
}

// Networks is the recorder's view of the driver.
type Networks interface {
	// List returns all networks with their containers, or only the networks if none records.
	List() []Network
	// RemoteMembers returns the containers of a network on other hosts.
	RemoteMembers(n record.Network) []matrix.Member
	// Watch begins or ends a recording on request.
	Watch(ctx context.Context, id string, watched bool) error
}

// Network is what a read needs to know about a network.
type Network struct {
	record.Network
	Bridge       string
	Local        []connections.Local
	OnLink       []netip.Prefix // the prefixes that the policy in effect uses
	SharesGroups bool           // whether the groups of a routed network hold across hosts
	FastPathOff  bool           // whether only a recording keeps the network's frames off the fast path
}

// Config is the configuration of New. All fields are required.
type Config struct {
	Host     Host
	Networks Networks
	HostName string
	Now      func() time.Time
	Log      logrus.FieldLogger
}

// Recorder has the lists of all networks of a host. It is safe for concurrent use. Its locks come in the order of the
// fields.
type Recorder struct {
	c   Config
	due chan struct{} // due wakes Run.

	// requesting is held while a recording on request begins or ends. It comes before all locks of the driver.
	requesting sync.Mutex

	// reading is held during a read of the firewall, and guards counters.
	reading  sync.Mutex
	counters connections.Counters

	// mu guards this group. Nothing calls the driver while it is held.
	mu        sync.Mutex
	byNetwork map[string]*recording
	until     map[string]time.Time // the end of each recording on request
	probes    map[connections.Probe]time.Time

	proxied proxiedConnections
}

// New returns a Recorder without lists.
func New(c Config) *Recorder {
	return &Recorder{c: c, due: make(chan struct{}, 1), until: map[string]time.Time{}, probes: map[connections.Probe]time.Time{}}
}

// Wake makes Run read soon, because a container has come or gone. It does not block.
func (r *Recorder) Wake() { supervise.Wake(r.due) }

// Run reads the recorded connections, and ends the recordings whose time is up, until ctx ends.
func (r *Recorder) Run(ctx context.Context) error {
	for {
		start := time.Now()
		err := r.read(ctx)
		pause := max(minReadPause, 10*time.Since(start))
		if err = errors.Join(err, r.EndExpired(ctx)); err != nil && ctx.Err() == nil {
			r.c.Log.WithError(err).Debug("read the recorded connections")
		}
		if !supervise.Sleep(ctx, min(pause, readInterval)) {
			return nil
		}
		var next <-chan time.Time
		if wait, ok := r.untilNextRead(); ok {
			next = time.After(wait)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-r.due:
		case <-next:
		}
	}
}

// untilNextRead returns the time until the next regular read, or false if no network records.
func (r *Recorder) untilNextRead() (wait time.Duration, ok bool) {
	wait = readInterval
	for _, n := range r.c.Networks.List() {
		ok = ok || n.Records()
		if left := r.endOf(n.ID).Sub(r.c.Now()); n.Watched && left > 0 {
			wait = min(wait, left)
		}
	}
	return wait, ok
}

func (r *Recorder) endOf(id string) time.Time {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.until[id]
}

// Record makes a network record its connections for a time from now on, or stop if that is 0. A network with a policy
// records anyway. The request ends with the plugin's process, like the list.
func (r *Recorder) Record(ctx context.Context, id string, duration time.Duration) error {
	if err := connections.CheckDuration(duration); err != nil {
		return fmt.Errorf("a recording of %s: %w", duration, err)
	}
	r.requesting.Lock()
	defer r.requesting.Unlock()
	r.mu.Lock()
	r.until[id] = r.c.Now().Add(duration)
	r.mu.Unlock()
	return r.c.Networks.Watch(ctx, id, duration > 0)
}

// EndExpired stops the recordings whose time is up.
func (r *Recorder) EndExpired(ctx context.Context) (err error) {
	r.requesting.Lock()
	defer r.requesting.Unlock()
	running := map[string]time.Time{}
	for _, n := range r.c.Networks.List() {
		switch end := r.endOf(n.ID); {
		case !n.Watched:
		case r.c.Now().Before(end):
			running[n.ID] = end
		default:
			err = errors.Join(err, r.c.Networks.Watch(ctx, n.ID, false))
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.until = running
	return err
}

// ReadBeforeChange gives the connections so far the verdict of the policy that they met. If that fails, the change goes
// on.
func (r *Recorder) ReadBeforeChange(ctx context.Context) {
	if err := r.read(ctx); err != nil {
		r.c.Log.WithError(err).Debug("read the recorded connections")
	}
}
