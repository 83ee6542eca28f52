package driver

import (
	"context"
	"time"

	"github.com/weftnet/weft/internal/supervise"
)

const (
	// bootTime is how long after the plugin's start the host may still be setting up its links.
	bootTime = 2 * time.Minute
	// linkPoll is the interval between searches for a missing link.
	linkPoll = 100 * time.Millisecond
	// endpointTime is the part of a call's time that is kept for creating the endpoint.
	endpointTime = 3 * time.Second
)

// awaitLink waits for a parent or existing bridge that has been missing since the plugin started, as long as the call's
// deadline allows: the engine starts each container only once at boot. No lock is held.
func (d *Driver) awaitLink(ctx context.Context, n *network) {
	deadline, bounded := ctx.Deadline()
	if !bounded || d.now().Sub(d.started) > bootTime {
		return
	}
	if !d.linkIsLate(ctx, n) {
		return
	}
	d.log.WithField("network", n.id).Info("waiting for the network's parent or bridge")
	for time.Until(deadline) > endpointTime && d.linkIsLate(ctx, n) {
		if !supervise.Sleep(ctx, linkPoll) {
			return
		}
	}
}

// linkIsLate reports whether a network still lacks its parent or existing bridge. A failed query ends the wait.
func (d *Driver) linkIsLate(ctx context.Context, n *network) bool {
	if !n.linkUnseen.Load() {
		return false
	}
	if n.traits.Parent {
		_, at, err := d.locateParent(ctx, n, d.hostLinks(ctx))
		return err == nil && at.Cause != ""
	}
	present, err := d.lan.Present(n.traits.LAN)
	if present {
		n.linkUnseen.Store(false)
	}
	return err == nil && !present
}
