package driver

import (
	"context"
	"errors"
	"slices"

	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/publish"
	"github.com/weftnet/weft/driver/record"
)

// Ports that `weft publish` added belong to the container, as those of -p do. The engine does not know these ports, so
// every endpoint of the container records the mappings, and the endpoint with the default route opens them. Package
// savedports saves them, and decides on which networks they may open.

// openAddedLocked records the mappings of `weft publish` in an endpoint, and opens the ports that the endpoint serves.
// The mappings in list open only where package savedports allows it; requested has those that the user is publishing
// now. Their outcomes come last.
// The caller holds e.mu.
func (d *Driver) openAddedLocked(ctx context.Context, n *network, e *endpoint, list, requested []record.Mapping, no6to4 bool) (outcomes []publish.Outcome, err error) {
	allowed := d.allowedAddedLocked(e, list)
	rec := e.rec
	if n.traits.Closed == nil {
		rec.Added = slices.Concat(allowed, requested)
		rec.Reach = rec.Reach || rec.Joined && n.rec.Access
		rec, outcomes = publish.Open(ctx, d.reserve, n.rec, rec, no6to4 || d.siblingServesIPv6(e))
		rec.Hairpin = rec.Hairpin || mode.Translated(rec.Ports)
		requested = nil
		for _, o := range outcomes[len(allowed):] {
			requested = append(requested, o.Mapping) // The mapping has its host port now.
		}
	}
	rec.Added = publish.Merge(list, requested)
	if record.Equal(rec, e.rec) {
		return outcomes, nil
	}
	err = d.updateEndpointLocked(ctx, n, e, rec, d.baseStateLocked(n, e))
	d.updateHostAccess(ctx, n)
	d.advertiseEndpoint(n, e)
	return outcomes, err
}

// allowedAddedLocked returns the mappings that may open on an endpoint.
// The caller holds e.mu.
func (d *Driver) allowedAddedLocked(e *endpoint, list []record.Mapping) []record.Mapping {
	networks := d.portNetworks()
	return filter(list, func(m record.Mapping) bool { return d.savedPorts.Check(networks, e.rec, m) == nil })
}

// siblingServesIPv6 reports whether another endpoint of the container has the host's IPv6 ports.
func (d *Driver) siblingServesIPv6(e *endpoint) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.ContainsFunc(d.siblings[e.sandbox], func(o *endpoint) bool {
		return o != e && o.rec.Programmed && o.rec.Addr(record.IPv6).IsValid() && (!e.rec.Addr(record.IPv6).IsValid() || !o.rec.Addr(record.IPv4).IsValid())
	})
}

// reopenAddedLocked is openAddedLocked for the engine's calls. It only logs failures: an added port must not keep a
// container from starting or from changing networks.
// The caller holds e.mu.
func (d *Driver) reopenAddedLocked(ctx context.Context, n *network, e *endpoint, list []record.Mapping, no6to4 bool) {
	if len(list) == 0 && len(e.rec.Added) == 0 {
		return
	}
	outcomes, err := d.openAddedLocked(ctx, n, e, list, nil, no6to4)
	var open []record.Mapping
	for _, o := range outcomes {
		if len(o.Ports) > 0 {
			open = append(open, o.Mapping)
		}
		if err == nil && !errors.Is(o.Err, publish.ErrGiven) {
			err = o.Err
		}
		if o.Closed != nil && e.rec.Programmed {
			d.log.WithField("endpoint", e.rec.ID).Warn(o.Closed)
		}
	}
	if err == nil && e.rec.Programmed {
		err = n.traits.Closed
	}
	if err != nil {
		d.log.WithField("endpoint", e.rec.ID).WithError(err).Warn("a port of `weft publish` stays closed; repeat that command to open it")
	}
	if err := d.savedPorts.NoteOpen(ctx, e.rec, open); err != nil {
		d.log.WithField("endpoint", e.rec.ID).WithError(err).Warn("could not record where the ports of `weft publish` are open")
	}
}

// closeAddedLocked removes mappings of `weft publish` from an endpoint: first from the kernel, then from the record.
// The caller holds e.mu.
func (d *Driver) closeAddedLocked(ctx context.Context, n *network, e *endpoint, gone []record.Mapping) error {
	rec := publish.Close(n.rec, e.rec, gone)
	if record.Equal(rec, e.rec) {
		return nil
	}
	s := mode.Published(e.rec.Ports, n.rec.Options.Trusted).Without(mode.Published(rec.Ports, n.rec.Options.Trusted))
	if e.yields { // Another endpoint of the container holds the IPv6 host ports.
		s = s.Minus(fallbacks(e.rec))
	}
	if !s.Empty() && !e.linkLost {
		if err := d.kernel.Remove(ctx, s); err != nil {
			return err
		}
	}
	defer d.advertiseEndpoint(n, e)
	return d.commitEndpointLocked(ctx, e, rec)
}

// addedPortsLocked returns the mappings that `weft publish` added to a sandbox's endpoints.
// The caller holds d.mu.
func (d *Driver) addedPortsLocked(sandbox string) (list []record.Mapping) {
	for _, e := range d.siblings[sandbox] {
		list = append(list, e.rec.Added...)
	}
	return list
}

// expectsAdded reports whether a container that joins the network has added ports, or may turn out to have some.
func (d *Driver) expectsAdded(n *network, sandbox string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.offersSavedPortsLocked(n) || len(d.addedPortsLocked(sandbox)) > 0
}

// hasAddedLocked reports whether the network has an endpoint with added ports.
// The caller holds d.mu.
func (n *network) hasAddedLocked() bool {
	for _, e := range n.endpoints {
		if len(e.rec.Added) > 0 {
			return true
		}
	}
	return false
}

// inheritAddedLocked gives an endpoint the `weft publish` mappings of its container's other endpoints. Unless name is
// "", it adds those that the network has saved under that name. Pass a name only just after the engine has reported it:
// later, docker rename may have given the name to another container.
// The caller holds e.mu.
func (d *Driver) inheritAddedLocked(ctx context.Context, n *network, e *endpoint, name string) {
	d.mu.Lock()
	holds, siblings := e.holdsLocked(), d.siblingRecordsLocked(e)
	hasPorts := len(e.rec.Added) > 0 || len(d.addedPortsLocked(e.sandbox)) > 0 || d.savedPorts.HasName(name)
	d.mu.Unlock()
	if !holds || !hasPorts {
		return
	}
	before := d.allowedAddedLocked(e, e.rec.Added)
	list, err := d.savedPorts.Inherit(ctx, d.portNetworks(), e.rec, siblings, name)
	if err != nil {
		d.log.WithField("endpoint", e.rec.ID).WithError(err).Warn("could not remember the ports of `weft publish`")
	}
	if sameMappings(list, e.rec.Added) && sameMappings(before, d.allowedAddedLocked(e, list)) {
		return
	}
	d.reopenAddedLocked(ctx, n, e, list, false)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.queryNamesSoonLocked(n) // A network with ports from `weft publish` needs the names of its containers.
}

// sameMappings compares two lists in any order.
func sameMappings(a, b []record.Mapping) bool {
	return len(publish.Without(a, b)) == 0 && len(publish.Without(b, a)) == 0
}

// warnNamelessLocked logs that a container that joins cannot get its saved ports.
// The caller holds e.mu.
func (d *Driver) warnNamelessLocked(n *network, e *endpoint) {
	d.mu.Lock()
	offersPorts := d.offersSavedPortsLocked(n)
	d.mu.Unlock()
	if offersPorts && d.names == nil && e.requester == "" && e.nameLocked() == "" {
		d.log.WithField("endpoint", e.rec.ID).Warn("the container's name is unknown, so it gets no remembered ports of `weft publish`; " +
			"it needs Docker's socket: docs/plugin.md")
	}
}

// shareAdded gives all endpoints of a sandbox the same `weft publish` mappings, after one endpoint has joined the
// sandbox or learned its container's name. No lock is held.
func (d *Driver) shareAdded(ctx context.Context, sandbox string) {
	var list []record.Endpoint
	d.mu.Lock()
	if len(d.addedPortsLocked(sandbox)) > 0 {
		for _, e := range d.siblings[sandbox] {
			list = append(list, e.rec)
		}
	}
	d.mu.Unlock()
	for _, rec := range list {
		_ = d.withEndpoint(rec.Network, rec.ID, func(n *network, e *endpoint) error { // withEndpoint fails only if the endpoint is gone.
			d.inheritAddedLocked(ctx, n, e, "")
			return nil
		})
	}
}
