package driver

import (
	"context"

	wire "github.com/docker/go-plugins-helpers/network"
	"golang.org/x/sync/errgroup"

	"github.com/weftnet/weft/driver/internal/request"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/plugin"
)

// handleDeleteEndpoint deletes an endpoint, or the objects left of one without a record.
func (d *Driver) handleDeleteEndpoint(ctx context.Context, req wire.DeleteEndpointRequest) (plugin.Empty, error) {
	if err := request.CheckIDs(req.NetworkID, req.EndpointID); err != nil {
		return plugin.Empty{}, err
	}
	sandbox := d.sandboxOf(req.NetworkID, req.EndpointID)
	defer func() { // The deferred calls must run without the network's lock.
		d.returnIPv6Ports(ctx, req.EndpointID, sandbox)
		d.updateSiblings(ctx, sandbox)
	}()
	known, err := d.deleteEndpoint(ctx, req.NetworkID, req.EndpointID)
	switch {
	case !known:
		err = d.deleteUnclaimed(ctx, req.EndpointID)
	case err == nil: // The endpoint may have been the last with its combination of policy groups.
		err = d.applyPolicy(ctx, req.NetworkID, nil, false)
	}
	return plugin.Empty{}, err
}

// deleteEndpoint deletes an endpoint that has a record.
func (d *Driver) deleteEndpoint(ctx context.Context, networkID, endpointID string) (known bool, err error) {
	n, unlock := d.find(networkID)
	defer unlock()
	if n == nil {
		return false, nil
	}
	e := d.lookupEndpoint(n, endpointID)
	if e == nil {
		return false, nil
	}
	d.noteLingeringMACLocked(n, endpointID)
	if d.deferDeleteLocked(n, endpointID) {
		return true, nil
	}
	return true, d.finishEndpointLocked(ctx, n, e)
}

// finishEndpointLocked removes an endpoint, including one whose removal failed before.
// The caller holds n.mu.
func (d *Driver) finishEndpointLocked(ctx context.Context, n *network, e *endpoint) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if d.lookupEndpoint(n, e.rec.ID) != e {
		return nil
	}
	return d.removeEndpointsLocked(ctx, n, e)
}

// removeEndpointsLocked removes endpoints of a network from the kernel, then from the store. One call deletes all
// links, so that the kernel's waits run in parallel.
// The caller holds each e.mu, or n.mu for writing.
func (d *Driver) removeEndpointsLocked(ctx context.Context, n *network, list ...*endpoint) error {
	var all datapath.State
	d.mu.Lock()
	for _, e := range list {
		e.deleting = true
		all.Add(d.endpointStateLocked(n, e))
	}
	d.mu.Unlock()
	if !all.Empty() {
		if err := d.kernel.Remove(ctx, all.Without(datapath.State{})); err != nil {
			return err
		}
	}
	if len(list) > 0 {
		d.updateHostAccess(ctx, n)
		if err := d.releaseParentLocked(ctx, n); err != nil {
			return err
		}
	}
	for _, e := range list {
		if err := d.deleteEndpointRecordLocked(ctx, n, e); err != nil {
			return err
		}
	}
	return nil
}

// deleteEndpointRecordLocked deletes the record of an endpoint that has no kernel objects left.
// The caller holds e.mu.
func (d *Driver) deleteEndpointRecordLocked(ctx context.Context, n *network, e *endpoint) error {
	if err := d.forgetGatewayLocked(ctx, e); err != nil {
		return err
	}
	if err := d.clearClosedPortsLocked(ctx, e); err != nil {
		return err
	}
	if err := d.eps.Delete(ctx, record.EndpointKey(n.rec.ID, e.rec.ID)); err != nil {
		return err
	}
	d.mu.Lock()
	n.removeLocked(e)
	d.noteStopOnLANLocked(n, e, false)
	d.setSandboxLocked(e, "")
	d.mu.Unlock()
	d.advertiseEndpoint(n, e)
	return nil
}

// evictLocked deletes an endpoint that has an address of rec, or returns an error if it is in use.
// The caller holds n.mu.
func (d *Driver) evictLocked(ctx context.Context, n *network, e *endpoint, rec record.Endpoint) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	ended, err := d.deleteIfAbandonedLocked(ctx, n, e)
	if err == nil && !ended {
		return inUseErrorLocked(e, rec)
	}
	return err
}

const (
	// sweepers limits the parallel deletions of endpoints. Each deletion waits about 17 ms for the kernel's grace
	// periods, and works for a fraction of a millisecond.
	sweepers = 16
	// maxDeletions limits the queue of deletions. If the queue is full, DeleteEndpoint deletes the endpoint before it
	// replies.
	maxDeletions = 1024
)

// deletion is a queued endpoint that the engine has finished with. By the time it is deleted, a new endpoint may have
// its ID.
type deletion struct {
	network, id string
	endpoint    *endpoint
}

// deferDeleteLocked queues an endpoint that has left for Sweep, if Sweep is running: the container's interface is back
// on the host and down, and the engine need not wait for its deletion. If the parent allows only one sub-interface, the
// endpoint is not queued, because it must be deleted at once.
// The caller holds n.mu.
func (d *Driver) deferDeleteLocked(n *network, id string) bool {
	if n.traits.Alone || !d.sweeping.Load() {
		return false
	}
	e := d.lockEndpointLocked(n, id)
	if e == nil {
		return false
	}
	defer e.mu.Unlock()
	if !e.rec.Left {
		return false
	}
	select {
	case d.deletions <- deletion{n.rec.ID, id, e}:
	default:
		return false
	}
	d.markDeletingLocked(e)
	return true
}

// markDeletingLocked keeps repair from restoring an endpoint, and makes it complete the deletion.
// The caller holds e.mu.
func (d *Driver) markDeletingLocked(e *endpoint) {
	d.mu.Lock()
	defer d.mu.Unlock()
	e.deleting = true
}

// Sweep deletes queued endpoints until ctx ends, then the rest of the queue. The next
// reconciliation retries failed deletions.
func (d *Driver) Sweep(ctx context.Context) error {
	d.sweeping.Store(true)
	var g errgroup.Group
	g.SetLimit(sweepers)
	begin := func(w deletion) {
		g.Go(func() error {
			d.deleteQueued(ctx, w)
			return nil
		})
	}
	for {
		select {
		case w := <-d.deletions:
			begin(w)
			continue
		case <-ctx.Done():
		}
		d.sweeping.Store(false)
		for len(d.deletions) > 0 {
			begin(<-d.deletions)
		}
		return g.Wait()
	}
}

func (d *Driver) deleteQueued(ctx context.Context, w deletion) {
	ctx, cancel := cleanup(ctx)
	defer cancel()
	n, unlock := d.find(w.network)
	defer unlock()
	if n == nil {
		return
	}
	if err := d.finishEndpointLocked(ctx, n, w.endpoint); err != nil {
		d.log.WithField("network", w.network).WithField("endpoint", w.id).WithError(err).Warn("could not delete the endpoint yet")
	}
}
