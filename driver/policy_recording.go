package driver

import (
	"context"
	"fmt"
	"time"

	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/policy/connections"
	"github.com/weftnet/weft/driver/record"
)

// Record makes a network record its connections for a time from now on, or stop if that is 0. A network with a policy
// records anyway. The request ends with the plugin's process, like the list.
func (d *Driver) Record(ctx context.Context, id string, duration time.Duration) error {
	if err := connections.CheckDuration(duration); err != nil {
		return fmt.Errorf("a recording of %s: %w", duration, err)
	}
	d.change.Lock()
	defer d.change.Unlock()
	n := d.networks[id] // Holding d.change keeps d.networks from changing.
	if n == nil || n.deleting {
		return fmt.Errorf("network %s is not on this host; see `weft status networks`", record.Short(id))
	}
	if err := mode.CheckRecording(n.rec); err != nil {
		return err
	}
	d.mu.Lock()
	n.recordUntil = d.now().Add(duration)
	d.mu.Unlock()
	return d.setWatchedLocked(ctx, n, duration > 0)
}

// endExpiredRecordings stops the recordings whose time is up.
func (d *Driver) endExpiredRecordings(ctx context.Context) (err error) {
	for _, x := range d.recordedNetworks() {
		if x.rec.Watched && !d.now().Before(x.until) {
			err = join(err, d.endRecordingIfExpired(ctx, x.rec.ID))
		}
	}
	return err
}

func (d *Driver) endRecordingIfExpired(ctx context.Context, id string) error {
	d.change.Lock()
	defer d.change.Unlock()
	n := d.networks[id] // Holding d.change keeps d.networks from changing.
	if n == nil || n.deleting || d.now().Before(n.recordUntil) {
		return nil
	}
	return d.setWatchedLocked(ctx, n, false)
}

// setWatchedLocked begins or ends a recording on request. That also turns the network's fast path off or on.
// The caller holds d.change.
func (d *Driver) setWatchedLocked(ctx context.Context, n *network, watched bool) error {
	defer d.advertise(n) // The cluster derives the fast path to other hosts from the record.
	if n.rec.Watched == watched {
		return nil
	}
	d.readConnectionsBeforeChange(ctx)
	n.mu.Lock()
	defer n.mu.Unlock()
	rec := n.rec
	rec.Watched = watched
	if err := d.changeOrRollBackLocked(ctx, n, rec); err != nil || !watched {
		return err
	}
	return d.kernel.Exchange(ctx, nil, nil) // The proxy checks its open connections again, and so reports them.
}

// readConnectionsBeforeChange gives the connections so far the verdict of the policy that they met. If that fails, the
// change goes on.
func (d *Driver) readConnectionsBeforeChange(ctx context.Context) {
	if err := d.readConnections(ctx); err != nil {
		d.log.WithError(err).Debug("read the recorded connections")
	}
}

// hasFastPathUnlessWatched reports whether only a recording keeps a network's frames off the fast path.
func (d *Driver) hasFastPathUnlessWatched(rec record.Network) bool {
	rec.Watched = false
	return len(d.stateOf(rec).FastPaths) > 0
}
