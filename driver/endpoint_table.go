package driver

import (
	"context"
	"fmt"
	"slices"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// inUseError returns the error for an address of rec that another endpoint has.
func inUseError(e *endpoint, rec record.Endpoint) error {
	if rec.WayOut && e.rec.WayOut && rec.Network == e.rec.Network {
		return fmt.Errorf("network %s already has an egress gateway, at %s; "+
			"stop that container, which `docker network inspect %[1]s` names, or remove this one from the group",
			record.Short(e.rec.Network), e.rec.Addresses())
	}
	if rec.MAC != (datapath.MAC{}) && e.rec.MAC == rec.MAC && !e.rec.Shares(rec) {
		return fmt.Errorf("MAC address %s is in use: endpoint %s of network %s has it; "+
			"choose another --mac-address (Compose: mac_address), or stop its container, which `docker network inspect %[3]s` names",
			rec.MAC, record.Short(e.rec.ID), record.Short(e.rec.Network))
	}
	return fmt.Errorf("address %s is in use: endpoint %s of network %s has it; "+
		"choose another, or remove its container, which `docker network inspect %[3]s` names",
		e.rec.Addresses(), record.Short(e.rec.ID), record.Short(e.rec.Network))
}

// add adds an endpoint to the table. d.mu is held.
func (n *network) add(e *endpoint) {
	n.endpoints[e.rec.ID] = e
	for _, c := range e.rec.Exclusive() {
		if old := n.holders[c]; old == nil || !old.holds() || e.holds() {
			n.holders[c] = e
		}
	}
}

// remove removes an endpoint from the table. d.mu is held.
func (n *network) remove(e *endpoint) {
	delete(n.endpoints, e.rec.ID)
	for _, c := range e.rec.Exclusive() {
		if n.holders[c] == e {
			delete(n.holders, c)
		}
	}
}

// holds reports whether the endpoint's link names and addresses are still reserved for it. They are not after Leave:
// the engine may reuse an address before it deletes the endpoint.
func (e *endpoint) holds() bool { return !e.deleting && !e.linkLost && !e.rec.Left }

// holding returns the records of the endpoints that hold their addresses; see holds. d.mu is held.
func (n *network) holding() []record.Endpoint {
	list := make([]record.Endpoint, 0, len(n.endpoints))
	for _, e := range n.endpoints {
		if e.holds() {
			list = append(list, e.rec)
		}
	}
	return list
}

// holder returns another endpoint that has a name or an address of rec, or nil. d.mu is held.
func (n *network) holder(rec record.Endpoint) *endpoint {
	for _, c := range rec.Exclusive() {
		if e := n.holders[c]; e != nil && e.rec.ID != rec.ID && e.holds() {
			return e
		}
	}
	return nil
}

// holderOnSameLAN returns another endpoint on n's LAN that has an address of rec, or nil. d.mu is held.
func (d *Driver) holderOnSameLAN(n *network, rec record.Endpoint) *endpoint {
	for _, c := range rec.Exclusive() {
		if e := d.holderOn(n.lanLink(), c); e != nil && e.rec.ID != rec.ID {
			return e
		}
	}
	return nil
}

// onOtherNetwork returns the endpoint with rec's ID on another network, or nil. The two would have the same link names,
// so creating rec would move the links of the other. d.mu is held.
func (d *Driver) onOtherNetwork(rec record.Endpoint) *endpoint {
	for _, o := range d.networks {
		if e := o.endpoints[rec.ID]; e != nil && o.rec.ID != rec.Network {
			return e
		}
	}
	return nil
}

// saveEndpoint writes an endpoint's record to the store and then to memory. If the write fails, memory keeps the old
// record, and the next reconciliation writes the old record again, because the failed write may have reached the store.
func (d *Driver) saveEndpoint(ctx context.Context, e *endpoint, rec record.Endpoint) error {
	err := put(ctx, d.eps, record.EndpointKey(rec.Network, rec.ID), rec)
	d.mu.Lock()
	defer d.mu.Unlock()
	if err != nil {
		e.unsaved = true
		return err
	}
	e.unsaved = false
	e.set(rec)
	return nil
}

// commitEndpoint replaces an endpoint's record in memory with one that the kernel already matches, then writes it. If
// the write fails, the next reconciliation repeats it.
func (d *Driver) commitEndpoint(ctx context.Context, e *endpoint, rec record.Endpoint) error {
	d.mu.Lock()
	e.set(rec)
	d.mu.Unlock()
	return d.saveEndpoint(ctx, e, rec)
}

// set replaces the endpoint's record in memory. d.mu is held.
func (e *endpoint) set(rec record.Endpoint) {
	e.rec = rec
	if !slices.ContainsFunc(rec.Ports, record.PublishedPort.Fallback) {
		e.taker, e.yields = "", false
	}
}

// updateEndpoint changes an endpoint to rec: first the record, then the kernel. If the kernel fails, it restores both.
// Objects that rec no longer needs are removed last. The argument existing lists objects that need no check, which
// saves time: each check of a link waits for all other link changes.
func (d *Driver) updateEndpoint(ctx context.Context, n *network, e *endpoint, rec record.Endpoint, existing datapath.State) error {
	old, before := e.rec, d.endpointState(n, e)
	if !record.Equal(rec, old) {
		if err := d.saveEndpoint(ctx, e, rec); err != nil {
			return d.releasePorts(ctx, record.Extra(rec.Ports, old.Ports), err)
		}
	}
	after := d.endpointState(n, e)
	if old.Joined && rec.Joined {
		after.Children, before.Children = nil, nil // The sub-interface is in the container, and not visible on the host.
	}
	if err := d.ensureOn(ctx, n, after.Minus(existing)); err != nil {
		ctx, cancel := cleanup(ctx)
		defer cancel()
		// Ensure has undone what it created, but not what it repaired. Ports that were reserved before Ensure must be
		// released here.
		undo := d.kernel.Remove(ctx, after.Without(before))
		_, restore := d.kernel.Ensure(ctx, datapath.State{Veths: before.Veths})
		return join(err, undo, restore, d.commitEndpoint(ctx, e, old))
	}
	return d.removeAny(ctx, before.Without(after))
}

// holderOn returns the endpoint that has an exclusive name or address on a LAN, or nil. d.mu is held.
func (d *Driver) holderOn(link, key string) *endpoint {
	if link == "" {
		return nil
	}
	for _, n := range d.networks {
		if e := n.holders[key]; e != nil && e.holds() && (n.traits.LAN == link || n.lanLink() == link) {
			return e
		}
	}
	return nil
}
