package driver

import (
	"context"
	"errors"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/listing"
	"github.com/weftnet/weft/internal/loops"
)

// healthPause is the time between two questions about the health of a network's containers.
const healthPause = 500 * time.Millisecond

// admitRouteWhen rejects route_when=healthy if the plugin cannot ask the engine.
func (d *Driver) admitRouteWhen(n record.Network) error {
	if n.Options.RouteWhen == record.RouteHealthy && d.names == nil {
		return errors.New("option route_when=healthy: only Docker knows the health of containers, and the plugin lacks its socket; " + giveSocket)
	}
	return nil
}

// Drain withdraws the routes to an endpoint of a routed network until it leaves, or ends the drain. The host still
// delivers what arrives.
func (d *Driver) Drain(ctx context.Context, networkID, endpointID string, drained bool) error {
	return d.changeAnnouncement(ctx, networkID, endpointID, func(rec *record.Endpoint) { rec.Drained = drained })
}

// changeAnnouncement changes the record of an endpoint on a routed network, and its routes with it. An endpoint that has
// left has none, so it is not an error.
func (d *Driver) changeAnnouncement(ctx context.Context, networkID, endpointID string, change func(*record.Endpoint)) error {
	return d.withEndpointIfAny(networkID, endpointID, func(n *network, e *endpoint) error {
		rec := e.rec
		if change(&rec); rec.Left || n.rec.Options.RouteTable == 0 {
			return nil
		}
		if err := d.updateEndpoint(ctx, n, e, rec, d.endpointState(n, e)); err != nil {
			return err
		}
		if rec.Drained { // an earlier call may have failed after it saved the record
			announced, backend := rec, d.backends[n.rec.Mode]
			announced.Drained, announced.Healthy = false, true
			if err := d.kernel.Remove(ctx, backend.Endpoint(n.rec, announced).Without(backend.Endpoint(n.rec, rec))); err != nil {
				return err
			}
		}
		d.log.WithField("endpoint", endpointID).Infof("routes to %s: %s", rec.Addresses(), rec.Announcement(n.rec.Options))
		return nil
	})
}

// WatchHealth makes the routes of networks with route_when=healthy follow the health of their containers, until ctx
// ends. It does nothing without Config.Names.
func (d *Driver) WatchHealth(ctx context.Context) error {
	for d.names != nil && ctx.Err() == nil {
		start := time.Now()
		for id, healthy := range d.knownHealth() {
			d.readHealth(ctx, id, healthy)
		}
		loops.Sleep(ctx, healthPause+time.Since(start)) // a slow engine is asked less often
	}
	<-ctx.Done()
	return nil
}

// knownHealth returns whether the running containers of such networks are healthy, by network and endpoint.
func (d *Driver) knownHealth() map[string]map[string]bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	all := map[string]map[string]bool{}
	for id, n := range d.networks {
		if n.rec.Options.RouteWhen != record.RouteHealthy || len(n.endpoints) == 0 {
			continue
		}
		all[id] = map[string]bool{}
		for _, rec := range n.holding() {
			all[id][rec.ID] = rec.Healthy
		}
	}
	return all
}

// readHealth asks the engine about one network. Only a result changes a route: an engine that restarts does not answer,
// and then reports healthy containers as starting.
func (d *Driver) readHealth(ctx context.Context, id string, healthy map[string]bool) {
	log := d.log.WithField("network", id)
	list, err := d.listContainers(ctx, id)
	if err != nil && ctx.Err() == nil {
		log.WithError(err).Debug("ask the engine for the health of containers")
	}
	for _, c := range list {
		is := c.Health == listing.Healthy
		if was, known := healthy[c.Endpoint]; !known || was == is || c.Health == listing.Starting {
			continue
		}
		if err := d.changeAnnouncement(ctx, id, c.Endpoint, func(rec *record.Endpoint) { rec.Healthy = is }); err != nil && ctx.Err() == nil {
			log.WithField("endpoint", c.Endpoint).WithError(err).Warn("apply the container's health")
		}
	}
}
