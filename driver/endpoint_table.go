package driver

import (
	"context"
	"fmt"
	"slices"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/errtext"
)

// inUseErrorLocked returns the error for an address of rec that another endpoint has.
// The caller holds e.mu or d.mu.
func inUseErrorLocked(e *endpoint, rec record.Endpoint) error {
	if rec.EgressGateway && e.rec.EgressGateway && rec.Network == e.rec.Network {
		return fmt.Errorf("network %s already has an egress gateway, at %s; "+
			"stop that container, which `docker network inspect %[1]s` names, or remove this one from the group",
			record.Short(e.rec.Network), e.rec.Addresses())
	}
	if rec.MAC != (datapath.MAC{}) && e.rec.MAC == rec.MAC && !e.rec.Shares(rec) {
		return fmt.Errorf("MAC address %s is in use: endpoint %s of network %s has it; "+
			errtext.ChooseAnother+" --mac-address (Compose: mac_address), or stop its container, which `docker network inspect %[3]s` names",
			rec.MAC, record.Short(e.rec.ID), record.Short(e.rec.Network))
	}
	return fmt.Errorf("address %s is in use: endpoint %s of network %s has it; "+
		errtext.ChooseAnother+", or remove its container, which `docker network inspect %[3]s` names",
		e.rec.Addresses(), record.Short(e.rec.ID), record.Short(e.rec.Network))
}

// addLocked adds an endpoint to the table.
// The caller holds n.mu and d.mu.
func (n *network) addLocked(e *endpoint) {
	n.endpoints[e.rec.ID] = e
	for _, c := range e.rec.Exclusive() {
		if old := n.holders[c]; old == nil || !old.holdsLocked() || e.holdsLocked() {
			n.holders[c] = e
		}
	}
}

// removeLocked removes an endpoint from the table.
// The caller holds n.mu and d.mu.
func (n *network) removeLocked(e *endpoint) {
	delete(n.endpoints, e.rec.ID)
	for _, c := range e.rec.Exclusive() {
		if n.holders[c] == e {
			delete(n.holders, c)
		}
	}
}

// holdsLocked reports whether the endpoint's link names and addresses are still reserved for it. They are not after
// Leave: the engine may reuse an address before it deletes the endpoint.
// The caller holds e.mu or d.mu.
func (e *endpoint) holdsLocked() bool { return !e.deleting && !e.linkLost && !e.rec.Left }

// holdingLocked returns the records of the endpoints that hold their addresses; see holdsLocked.
// The caller holds d.mu.
func (n *network) holdingLocked() []record.Endpoint {
	list := make([]record.Endpoint, 0, len(n.endpoints))
	for _, e := range n.endpoints {
		if e.holdsLocked() {
			list = append(list, e.rec)
		}
	}
	return list
}

// holderLocked returns another endpoint that has a name or an address of rec, or nil.
// The caller holds d.mu.
func (n *network) holderLocked(rec record.Endpoint) *endpoint {
	for _, c := range rec.Exclusive() {
		if e := n.holders[c]; e != nil && e.rec.ID != rec.ID && e.holdsLocked() {
			return e
		}
	}
	return nil
}

// holderOnSameLANLocked returns another endpoint on n's LAN that has an address of rec, or nil.
// The caller holds d.mu.
func (d *Driver) holderOnSameLANLocked(n *network, rec record.Endpoint) *endpoint {
	for _, c := range rec.Exclusive() {
		if e := d.holderOnLocked(n.lanLinkLocked(), c); e != nil && e.rec.ID != rec.ID {
			return e
		}
	}
	return nil
}

// onOtherNetworkLocked returns the endpoint with rec's ID on another network, or nil. The two would have the same link
// names, so creating rec would move the links of the other.
// The caller holds d.mu.
func (d *Driver) onOtherNetworkLocked(rec record.Endpoint) *endpoint {
	for _, o := range d.networks {
		if e := o.endpoints[rec.ID]; e != nil && o.rec.ID != rec.Network {
			return e
		}
	}
	return nil
}

// saveEndpointLocked writes an endpoint's record to the store and then to memory. If the write fails, memory keeps the
// old record, and the next reconciliation writes the old record again, because the failed write may have reached the
// store.
// The caller holds e.mu.
func (d *Driver) saveEndpointLocked(ctx context.Context, e *endpoint, rec record.Endpoint) error {
	err := put(ctx, d.eps, record.EndpointKey(rec.Network, rec.ID), rec)
	d.mu.Lock()
	defer d.mu.Unlock()
	if err != nil {
		e.unsaved = true
		return err
	}
	e.unsaved = false
	e.setLocked(rec)
	return nil
}

// commitEndpointLocked replaces an endpoint's record in memory with one that the kernel already matches, then writes
// it. If the write fails, the next reconciliation repeats it.
// The caller holds e.mu.
func (d *Driver) commitEndpointLocked(ctx context.Context, e *endpoint, rec record.Endpoint) error {
	d.mu.Lock()
	e.setLocked(rec)
	d.mu.Unlock()
	return d.saveEndpointLocked(ctx, e, rec)
}

// setLocked replaces the endpoint's record in memory.
// The caller holds e.mu and d.mu.
func (e *endpoint) setLocked(rec record.Endpoint) {
	e.rec = rec
	if !slices.ContainsFunc(rec.Ports, record.PublishedPort.Fallback) {
		e.taker, e.yields = "", false
	}
}

// updateEndpointLocked changes an endpoint to rec: first the record, then the kernel. If the kernel fails, it restores
// both. Objects that rec no longer needs are removed last. The argument existing lists objects that need no check,
// which saves time: each check of a link waits for all other link changes.
// The caller holds e.mu.
func (d *Driver) updateEndpointLocked(ctx context.Context, n *network, e *endpoint, rec record.Endpoint, existing datapath.State) error {
	old, before := e.rec, d.endpointStateLocked(n, e)
	if !record.Equal(rec, old) {
		if err := d.saveEndpointLocked(ctx, e, rec); err != nil {
			return d.releasePorts(ctx, record.Extra(rec.Ports, old.Ports), err)
		}
	}
	after := d.endpointStateLocked(n, e)
	if old.Joined && rec.Joined {
		after.Children, before.Children = nil, nil // The sub-interface is in the container, and not visible on the host.
	}
	if err := d.ensureOnLocked(ctx, n, after.Minus(existing)); err != nil {
		ctx, cancel := cleanup(ctx)
		defer cancel()
		// Ensure has undone what it created, but not what it repaired. Ports that were reserved before Ensure must be
		// released here.
		undo := d.kernel.Remove(ctx, after.Without(before))
		_, restore := d.kernel.Ensure(ctx, datapath.State{Veths: before.Veths})
		return join(err, undo, restore, d.commitEndpointLocked(ctx, e, old))
	}
	return d.removeAny(ctx, before.Without(after))
}

// holderOnLocked returns the endpoint that has an exclusive name or address on a LAN, or nil.
// The caller holds d.mu.
func (d *Driver) holderOnLocked(link, key string) *endpoint {
	if link == "" {
		return nil
	}
	for _, n := range d.networks {
		if e := n.holders[key]; e != nil && e.holdsLocked() && (n.traits.LAN == link || n.lanLinkLocked() == link) {
			return e
		}
	}
	return nil
}
