package driver

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/publish"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/store"
)

// Ports that `weft publish` added belong to the container, as those of -p do. The engine does not know these ports, so
// every endpoint of the container records the mappings, and the endpoint with the default route opens them. If the
// container's name is known, each of its networks also remembers the mappings under that name.

// openAdded records the mappings of `weft publish` in an endpoint, and opens the ports that the endpoint serves. The
// endpoint is locked.
func (d *Driver) openAdded(ctx context.Context, n *network, e *endpoint, list []record.Mapping, no6to4 bool) (outcomes []publish.Outcome, err error) {
	rec := e.rec
	rec.Added = list
	if n.traits.Closed == nil {
		rec.Reach = rec.Reach || rec.Joined && n.rec.Access
		rec, outcomes = publish.Open(ctx, d.reserve, n.rec, rec, no6to4 || d.siblingServesIPv6(e))
		rec.Hairpin = rec.Hairpin || mode.Translated(rec.Ports)
	}
	if record.Equal(rec, e.rec) {
		return outcomes, nil
	}
	err = d.updateEndpoint(ctx, n, e, rec, d.baseState(n, e))
	d.advertiseEndpoint(n, e)
	return outcomes, err
}

// siblingServesIPv6 reports whether another endpoint of the container has the host's IPv6 ports.
func (d *Driver) siblingServesIPv6(e *endpoint) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.ContainsFunc(d.siblings[e.sandbox], func(o *endpoint) bool {
		return o != e && o.rec.Programmed && o.rec.Addr(record.IPv6).IsValid() && (!e.rec.Addr(record.IPv6).IsValid() || !o.rec.Addr(record.IPv4).IsValid())
	})
}

// reopenAdded is openAdded for the engine's calls. It only logs failures: an added port must not keep a container from
// starting or from changing networks.
func (d *Driver) reopenAdded(ctx context.Context, n *network, e *endpoint, list []record.Mapping, no6to4 bool) {
	if len(list) == 0 {
		return
	}
	outcomes, err := d.openAdded(ctx, n, e, list, no6to4)
	for _, o := range outcomes {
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
}

// closeAdded removes mappings of `weft publish` from an endpoint: first from the kernel, then from the record. The
// endpoint is locked.
func (d *Driver) closeAdded(ctx context.Context, n *network, e *endpoint, gone []record.Mapping) error {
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
	return d.commitEndpoint(ctx, e, rec)
}

// addedTo returns the mappings that `weft publish` added to a sandbox's endpoints. d.mu is held.
func (d *Driver) addedTo(sandbox string) (list []record.Mapping) {
	for _, e := range d.siblings[sandbox] {
		list = append(list, e.rec.Added...)
	}
	return list
}

// expectsAdded reports whether a container that joins the network has added ports, or may turn out to have some.
func (d *Driver) expectsAdded(n *network, sandbox string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.remembersPorts(n) || len(d.addedTo(sandbox)) > 0
}

// hasAdded reports whether the network has an endpoint with added ports. d.mu is held.
func (n *network) hasAdded() bool {
	for _, e := range n.endpoints {
		if len(e.rec.Added) > 0 {
			return true
		}
	}
	return false
}

// inheritAdded gives an endpoint the `weft publish` mappings of its container's other endpoints. Unless name is "", it
// adds the mappings that the network remembers under that name, and makes the network remember all of them. Pass a name
// only just after the engine has reported it: later, docker rename may have given the name to another container. The
// endpoint is locked.
func (d *Driver) inheritAdded(ctx context.Context, n *network, e *endpoint, name string) {
	if n.rec.Options.Egress != record.EgressDriver {
		name = ""
	}
	if err := d.returnKeptPorts(ctx, n, name); err != nil {
		d.log.WithField("endpoint", e.rec.ID).WithError(err).Warn("could not take over the ports of `weft publish` from a removed network")
	}
	d.mu.Lock()
	list := publish.Merge(e.rec.Added, d.addedTo(e.sandbox))
	if len(list) > 0 && len(publish.Without(list, d.rememberedForOthers(name))) < len(list) {
		name = "" // The container was renamed while it ran.
	}
	_, closed := d.keptFor(name) // Ports whose policy was lost stay closed, even if another network of the container remembers them.
	holds, list := e.holds(), publish.Merge(list, publish.Without(n.remembered[name], closed))
	d.mu.Unlock()
	if !holds || len(list) == 0 {
		return
	}
	if len(list) > len(e.rec.Added) {
		d.reopenAdded(ctx, n, e, list, false)
		d.mu.Lock()
		d.queryNamesSoon(n) // A network with ports from `weft publish` needs the names of its containers.
		d.mu.Unlock()
	}
	if name == "" {
		return
	}
	if err := d.remember(ctx, n, name, e.rec.Added, nil); err != nil {
		d.log.WithField("endpoint", e.rec.ID).WithError(err).Warn("could not remember the ports of `weft publish`")
	}
}

// warnNameless logs that a container that joins cannot get remembered ports. The endpoint is locked.
func (d *Driver) warnNameless(n *network, e *endpoint) {
	d.mu.Lock()
	remembers := d.remembersPorts(n)
	d.mu.Unlock()
	if remembers && d.names == nil && e.requester == "" && e.name() == "" {
		d.log.WithField("endpoint", e.rec.ID).Warn("the container's name is unknown, so it gets no remembered ports of `weft publish`; " +
			"run weft install --docker-socket")
	}
}

// shareAdded gives all endpoints of a sandbox the same `weft publish` mappings, after one endpoint has joined the
// sandbox or learned its container's name. No lock is held.
func (d *Driver) shareAdded(ctx context.Context, sandbox string) {
	var list []record.Endpoint
	d.mu.Lock()
	if len(d.addedTo(sandbox)) > 0 {
		for _, e := range d.siblings[sandbox] {
			list = append(list, e.rec)
		}
	}
	d.mu.Unlock()
	for _, rec := range list {
		_ = d.withEndpoint(rec.Network, rec.ID, func(n *network, e *endpoint) error { // withEndpoint fails only if the endpoint is gone.
			d.inheritAdded(ctx, n, e, "")
			return nil
		})
	}
}

// remember adds and removes mappings that a network remembers for a container's name. The network is locked.
func (d *Driver) remember(ctx context.Context, n *network, name string, add, remove []record.Mapping) error {
	n.remembering.Lock()
	defer n.remembering.Unlock()
	list := publish.Without(publish.Merge(n.remembered[name], add), remove)
	if slices.Equal(list, n.remembered[name]) {
		return nil
	}
	all := map[string][]record.Mapping{}
	maps.Copy(all, n.remembered)
	all[name] = list
	if len(list) == 0 {
		delete(all, name)
	}
	if err := d.saveRemembered(ctx, n.id, all); err != nil {
		ctx, cancel := cleanup(ctx)
		defer cancel()
		return join(err, d.saveRemembered(ctx, n.id, n.remembered)) // The failed write may have reached the store.
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	n.remembered = all
	return nil
}

// saveRemembered writes a network's remembered ports, or deletes the record if there are none.
func (d *Driver) saveRemembered(ctx context.Context, network string, ports map[string][]record.Mapping) error {
	if len(ports) == 0 {
		return d.nets.Delete(ctx, record.RememberedPrefix+network)
	}
	return put(ctx, d.nets, record.RememberedPrefix+network, record.Remembered{Version: store.RecordVersion, Ports: ports})
}

// readRemembered returns the remembered ports by network.
func readRemembered(ctx context.Context, nets records) (map[string]record.Remembered, error) {
	list, err := nets.List(ctx, record.RememberedPrefix)
	if err != nil {
		return nil, err
	}
	all := map[string]record.Remembered{}
	for _, r := range list {
		var rec record.Remembered
		if err := store.Decode(r.Key, r.Value, &rec); err != nil {
			return nil, err
		}
		all[strings.TrimPrefix(r.Key, record.RememberedPrefix)] = rec
	}
	return all, nil
}

// loadRemembered gives the networks their remembered ports. It deletes the records of deleted networks, which a crash
// or an earlier release left behind.
func (d *Driver) loadRemembered(ctx context.Context, networks map[string]*network) error {
	all, err := readRemembered(ctx, d.nets)
	for id, rec := range all {
		if n := networks[id]; n != nil {
			n.remembered = rec.Ports
		} else {
			err = join(err, d.saveRemembered(ctx, id, nil))
		}
	}
	return err
}
