package driver

import (
	"context"
	"slices"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/displayname"
	"github.com/weftnet/weft/internal/listing"
	"github.com/weftnet/weft/internal/supervise"
)

// The engine never tells a network driver which container an endpoint is for. weft has two other sources:
//
//   - From version 29 on, the engine sends the container's name with its request for an address. So the name is known
//     at CreateEndpoint, if the network uses weft's IPAM.
//   - If the engine's socket is mounted, WatchNames queries it, some 100 ms after the container has started. Only this
//     source has aliases, the container's ID and the network's name.
//
// weft never infers a name from an address, because containers may swap addresses. It stores a name only for a port in
// Open vSwitch, and on an overlay with dns=true.
//
// Upstream: Docker 29.6.0: daemon/libnetwork/network.go, createEndpoint; moby/moby#52870.

// nameLocked returns the name of the endpoint's container, or "" if it is unknown.
// The caller holds d.mu, or is WatchNames, which alone changes a name.
func (e *endpoint) nameLocked() string {
	if len(e.container.Names) == 0 {
		return ""
	}
	return e.container.Names[0]
}

// WithContainerNames returns a message of the driver with the names of the containers that the driver knows.
func (d *Driver) WithContainerNames(message string) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	var names displayname.Table
	for _, n := range d.networks {
		for _, e := range n.endpoints {
			names.AddEndpoint(e.rec.ID, e.nameLocked())
			for _, a := range e.rec.Addrs {
				names.AddAddress(a.Addr(), e.nameLocked())
			}
		}
	}
	return names.Replace(message)
}

// requestedBy returns the name that the engine sent with its request for an endpoint's addresses, or "".
func (d *Driver) requestedBy(n record.Network, e record.Endpoint) string {
	for _, a := range e.Addrs {
		s, _ := n.Subnet(a.Addr())
		if name := d.ipam.RequestedBy(d.scope(n), s.Pool, a.Addr()); name != "" {
			return name
		}
	}
	return ""
}

// needsNamesLocked reports whether a feature of the network needs the names of its containers.
// The caller holds d.mu.
func (d *Driver) needsNamesLocked(n *network) bool {
	return n.hasAddedLocked() || d.offersSavedPortsLocked(n) || n.mayLease() || n.servesDNSLocked() || d.served(n.rec)
}

// applyNameLocked does the work that depends on a container's name, once the engine's socket has reported the name.
// The caller holds e.mu.
func (d *Driver) applyNameLocked(ctx context.Context, n *network, e *endpoint) error {
	d.inheritAddedLocked(ctx, n, e, e.nameLocked())
	return join(d.nameLeasesLocked(ctx, n, e), d.namePortLocked(ctx, n, e))
}

// namePortLocked writes a container's name to its port in Open vSwitch. The engine reports the name only once, so the
// record keeps it: if the switch is unreachable, a later reconciliation writes the name.
// The caller holds e.mu.
func (d *Driver) namePortLocked(ctx context.Context, n *network, e *endpoint) error {
	rec := e.rec
	if n.rec.Options.OVS() == "" || rec.Container == e.nameLocked() {
		return nil
	}
	rec.Container = e.nameLocked()
	if err := d.saveEndpointLocked(ctx, e, rec); err != nil {
		return err
	}
	return d.ensureOnLocked(ctx, n, datapath.State{OVSPorts: d.endpointStateLocked(n, e).OVSPorts})
}

// queryNamesSoonLocked makes WatchNames query the engine for a network's containers soon.
// The caller holds d.mu.
func (d *Driver) queryNamesSoonLocked(n *network) {
	n.poll.Changed(time.Now())
	supervise.Wake(d.namesDue)
}

// WatchNames queries the engine for the names of containers until ctx ends. It does nothing without Config.Names.
func (d *Driver) WatchNames(ctx context.Context) error {
	for d.names != nil && ctx.Err() == nil {
		due, next := d.dueForNames(time.Now())
		for _, n := range due {
			d.readNames(ctx, n)
		}
		if len(due) == 0 {
			select {
			case <-ctx.Done():
			case <-d.namesDue:
			case <-time.After(time.Until(next)):
			}
		}
	}
	<-ctx.Done()
	return nil
}

// dueForNames returns the networks whose container names are to be queried now, and the time when the next network is
// due.
func (d *Driver) dueForNames(now time.Time) (due []*network, next time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	next = now.Add(listing.PollIdle)
	for _, n := range d.networks {
		switch {
		case n.poll.Due.After(now):
			if n.poll.Due.Before(next) {
				next = n.poll.Due
			}
		case !n.deleting && d.needsNamesLocked(n) && n.lacksNamesLocked():
			due = append(due, n)
		default: // The network's endpoints are not checked for missing names again until queryNamesSoonLocked is called.
			n.poll.Due = now.Add(listing.PollIdle)
		}
	}
	return due, next
}

// lacksNamesLocked reports whether the network has a container that the engine has not listed yet.
// The caller holds d.mu.
func (n *network) lacksNamesLocked() bool {
	for _, e := range n.endpoints {
		if e.holdsLocked() && e.container.ID == "" && e.rec.ID != n.rec.Host.ID {
			return true
		}
	}
	return false
}

// listContainers queries the engine for the containers of a network, and records for the status whether the query
// failed.
func (d *Driver) listContainers(ctx context.Context, id string) ([]listing.Container, error) {
	list, err := d.names(ctx, id)
	d.mu.Lock()
	defer d.mu.Unlock()
	if n := d.networks[id]; n != nil {
		n.listFailed = err != nil
	}
	return list, err
}

// socketWarningLocked returns a warning and its remedy if a network needs the engine's socket, and the socket is
// missing or does not respond.
// The caller holds d.mu.
func (d *Driver) socketWarningLocked(n *network) (warning, remedy string) {
	var effect string
	var querying bool
	switch {
	case d.names == nil && n.advertisesNamesLocked():
		return n.unnamedWarningLocked()
	case n.rec.Options.DNS:
		effect, querying = "dns=true finds no containers", n.lacksNamesLocked()
	case n.rec.Options.RouteWhen == record.RouteHealthy:
		effect, querying = "route_when=healthy announces no new containers", len(n.endpoints) > 0
	default:
		return "", ""
	}
	switch {
	case d.names == nil:
		return effect + ": the plugin lacks Docker's socket", socketRemedy
	case querying && n.listFailed:
		// With live-restore, the plugin outlives the engine, and keeps a mount of the socket that the engine replaced.
		return effect + ": Docker does not answer the plugin", "if Docker has restarted, run weft set --restart"
	}
	return "", ""
}

// readNames queries the engine for one network's containers, and applies the names of those that are listed for the
// first time. For the other containers, it only updates the names in memory: one may have been renamed to free its name
// for a new container.
func (d *Driver) readNames(ctx context.Context, n *network) {
	start, log := time.Now(), d.log.WithField("network", n.id)
	list, err := d.listContainers(ctx, n.id)
	took := time.Since(start)
	if err != nil { // The engine does not respond while it starts, which is no reason to poll less often.
		log.WithError(err).Debug("query the engine for the names of containers")
		took = 0
	}
	for _, c := range d.refreshNames(n, list) {
		err := d.withEndpointIfAny(n.id, c.Endpoint, func(n *network, e *endpoint) error {
			d.mu.Lock()
			e.container = c
			d.mu.Unlock()
			return d.applyNameLocked(ctx, n, e)
		})
		if err != nil && ctx.Err() == nil {
			log.WithField("endpoint", c.Endpoint).WithError(err).Warn("apply the container's name")
		}
		d.shareAdded(ctx, d.sandboxOf(n.id, c.Endpoint))
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	n.poll.Asked(time.Now(), took, true) // dueForNames skips a network that has all its names.
}

// refreshNames updates the names of the containers that the engine has listed before, and returns the running containers
// that it lists for the first time. It overwrites list.
func (d *Driver) refreshNames(n *network, list []listing.Container) []listing.Container {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.DeleteFunc(list, func(c listing.Container) bool {
		e := n.endpoints[c.Endpoint]
		if e != nil && e.container.ID != "" {
			e.container = c
			return true
		}
		return e == nil || !e.holdsLocked()
	})
}
