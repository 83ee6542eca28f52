package driver

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// createEndpoint creates the links of an endpoint. The call may be repeated.
func (d *Driver) createEndpoint(ctx context.Context, n *network, rec record.Endpoint) error {
	rec.Created = d.now().UTC()
	if n.traits.Spans {
		rec.Timestamp, rec.MTU = d.cluster.Timestamp(), n.rec.MTU
	}
	e, fresh, err := d.addEndpoint(ctx, n, rec)
	if err != nil {
		return err
	}
	defer e.mu.Unlock()
	if !fresh {
		return d.recreate(ctx, n, e, rec)
	}
	first := !n.table.Load().Knows(rec.Groups) // then the network is locked for writing
	if err = d.save(ctx, e, rec); err == nil && first {
		err = d.remix(ctx, n)
	}
	if err == nil {
		err = d.firstEndpoint(ctx, n, d.endpointState(n, e))
	}
	if err == nil {
		err = d.await(ctx, n, e.rec)
	}
	if err == nil {
		err = ctx.Err() // the engine saw a failure and never deletes it
	}
	if err != nil {
		ctx, cancel := cleanup(ctx)
		defer cancel()
		if err = join(err, d.removeEndpoints(ctx, n, e)); first {
			err = join(err, d.remix(ctx, n))
		}
		return err
	}
	d.shareOne(n, e)
	d.assign(n.rec, e.rec)
	return nil
}

// firstEndpoint creates s. For the first endpoint of this process, it also installs the hook: at
// boot, weft starts before the engine sets FORWARD to DROP, when no hook seems necessary. The
// engine has done so by the time it starts containers, and these should not wait for the next
// reconciliation. Later endpoints skip this and need not read other programs' rules.
func (d *Driver) firstEndpoint(ctx context.Context, n *network, s datapath.State) error {
	s.Hook = !d.hooked.Load() && n.state.Hook
	if err := d.ensureOn(ctx, n, s); err != nil {
		return err
	}
	if s.Hook {
		d.hooked.Store(true)
	}
	return nil
}

// recreate answers a repeated call.
func (d *Driver) recreate(ctx context.Context, n *network, e *endpoint, rec record.Endpoint) error {
	if !slices.Equal(e.rec.Addrs, rec.Addrs) || e.rec.MAC != rec.MAC {
		return fmt.Errorf("endpoint %s exists already with other addresses", record.Short(rec.ID))
	}
	return d.revive(ctx, n, e, e.rec.Sandbox)
}

// revive recreates the links of an endpoint that may have lost them, for a container.
func (d *Driver) revive(ctx context.Context, n *network, e *endpoint, sandbox string) error {
	rec, wasGone := e.rec, e.gone
	if rec.Left { // it has no ports now
		rec.Left, rec.Hairpin = false, false
	}
	rec.Sandbox = sandbox
	d.mu.Lock()
	if other := cmp.Or(n.holder(rec), d.neighbor(n, rec)); other != nil {
		defer d.mu.Unlock()
		return held(other, rec)
	}
	e.gone = false
	n.enter(e)
	d.mu.Unlock()
	if err := d.become(ctx, n, e, rec, datapath.State{}); err != nil {
		d.mu.Lock()
		e.gone = wasGone
		d.mu.Unlock()
		return err
	}
	d.shareOne(n, e)
	return nil
}

// held returns the error for an address of rec that another endpoint has.
func held(e *endpoint, rec record.Endpoint) error {
	if rec.MAC != (datapath.MAC{}) && e.rec.MAC == rec.MAC && !e.rec.Shares(rec) {
		return fmt.Errorf("MAC address %s is in use: endpoint %s of network %s has it; choose another --mac-address (Compose: mac_address), or stop its container, which `docker network inspect %[3]s` names",
			rec.MAC, record.Short(e.rec.ID), record.Short(e.rec.Network))
	}
	return fmt.Errorf("address %s is in use: endpoint %s of network %s has it; choose another, or remove its container, which `docker network inspect %[3]s` names",
		e.rec.Addresses(), record.Short(e.rec.ID), record.Short(e.rec.Network))
}

// addEndpoint adds an endpoint to the table, locked, before anything is written. If the ID exists
// already, addEndpoint returns that endpoint, also locked.
func (d *Driver) addEndpoint(ctx context.Context, n *network, rec record.Endpoint) (e *endpoint, fresh bool, err error) {
	if err = d.makeRoom(ctx, n, rec.ID); err != nil {
		return nil, false, err
	}
	for range 8 { // each round removes one conflicting endpoint
		d.mu.Lock()
		old, holder := n.endpoints[rec.ID], n.holder(rec)
		if old == nil && holder == nil {
			if other := d.elsewhere(rec); other != nil {
				defer d.mu.Unlock()
				return nil, false, fmt.Errorf("endpoint %s: network %s has it; connect the container to this one by an endpoint of its own", record.Short(rec.ID), record.Short(other.rec.Network))
			}
			if other := d.neighbor(n, rec); other != nil { // since vetEndpoint
				defer d.mu.Unlock()
				return nil, false, held(other, rec)
			}
			e := &endpoint{rec: rec}
			e.mu.Lock()
			n.enter(e)
			d.mu.Unlock()
			return e, true, nil
		}
		d.mu.Unlock()
		if old != nil {
			if e := d.lock(n, rec.ID); e != nil {
				return e, false, nil
			}
			err = d.finish(ctx, n, old)
		} else {
			err = d.evict(ctx, n, holder, rec)
		}
		if err != nil {
			return nil, false, err
		}
	}
	return nil, false, fmt.Errorf("endpoint %s: other endpoints keep taking its address; try again", record.Short(rec.ID))
}

// enter adds an endpoint to the table. d.mu is held.
func (n *network) enter(e *endpoint) {
	n.endpoints[e.rec.ID] = e
	for _, c := range e.rec.Exclusive() {
		if old := n.holders[c]; old == nil || !old.holds() || e.holds() {
			n.holders[c] = e
		}
	}
}

// strike removes an endpoint from the table. d.mu is held.
func (n *network) strike(e *endpoint) {
	delete(n.endpoints, e.rec.ID)
	for _, c := range e.rec.Exclusive() {
		if n.holders[c] == e {
			delete(n.holders, c)
		}
	}
}

// holds reports whether the endpoint keeps its names and addresses from others. One that has left
// does not: the engine may reuse its address before it deletes the endpoint.
func (e *endpoint) holds() bool { return !e.doomed && !e.gone && !e.rec.Left }

// holding returns the records of the endpoints that do. d.mu is held.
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

// neighbor returns another endpoint on n's LAN that has an address of rec, or nil. d.mu is held.
func (d *Driver) neighbor(n *network, rec record.Endpoint) *endpoint {
	for _, c := range rec.Exclusive() {
		if e := d.holderOn(n.traits.LAN, c); e != nil && e.rec.ID != rec.ID {
			return e
		}
	}
	return nil
}

// chooseMAC returns the MAC address of an endpoint for which the user gave none: the first derived one that nobody else has.
func (d *Driver) chooseMAC(n *network, rec record.Endpoint) datapath.MAC {
	d.mu.Lock()
	defer d.mu.Unlock()
	if e := n.endpoints[rec.ID]; e != nil { // a repeated call
		return e.rec.MAC
	}
	for _, rec.MAC = range record.EndpointMACs(rec.ID, rec.Addrs) {
		// Who has the IP address too is gone by now, or the call fails.
		e := cmp.Or(n.holder(rec), d.neighbor(n, rec))
		if _, far := d.farMAC(n, rec); !far && (e == nil || e.rec.Shares(rec)) {
			break
		}
	}
	return rec.MAC
}

// elsewhere returns the endpoint with rec's ID on another network, or nil. Its links have the same names: they would
// change networks. d.mu is held.
func (d *Driver) elsewhere(rec record.Endpoint) *endpoint {
	for _, o := range d.networks {
		if e := o.endpoints[rec.ID]; e != nil && o.rec.ID != rec.Network {
			return e
		}
	}
	return nil
}

// makeRoom deletes the network's other endpoints that the engine has finished with, if the mode
// allows only one sub-interface until it is deleted. Others stay: they may have vanished with their
// containers, and the kernel reports a conflict if they have not.
func (d *Driver) makeRoom(ctx context.Context, n *network, id string) error {
	if !n.traits.Alone {
		return nil
	}
	d.mu.Lock()
	others := maps.Clone(n.endpoints)
	d.mu.Unlock()
	delete(others, id)
	for _, e := range others {
		e.mu.Lock()
		_, err := d.dismiss(ctx, n, e)
		e.mu.Unlock()
		if err != nil {
			return err
		}
	}
	return nil
}

// evict deletes an endpoint that has an address of rec, or returns an error if it is in use.
func (d *Driver) evict(ctx context.Context, n *network, e *endpoint, rec record.Endpoint) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	ended, err := d.dismiss(ctx, n, e)
	if err == nil && !ended {
		return held(e, rec)
	}
	return err
}

// dismiss deletes an endpoint that the engine has evidently forgotten, and reports whether it is
// gone. This is an endpoint whose link is gone, one that an interrupted CreateEndpoint left (loaded
// at the start and never joined), or one that has left while its link blocks others. The endpoint
// is locked.
func (d *Driver) dismiss(ctx context.Context, n *network, e *endpoint) (ended bool, err error) {
	d.mu.Lock()
	there, done := n.endpoints[e.rec.ID] == e, e.rec.Left || e.doomed
	d.mu.Unlock()
	switch {
	case there && done && n.traits.Alone:
		return true, d.removeEndpoints(ctx, n, e)
	case !there || done:
		return true, nil // done meanwhile
	}
	have, err := d.kernel.Owned(ctx)
	if err != nil {
		return false, err
	}
	if at := n.place(have, e.rec); at == inContainer || at == onHost && (e.joined || !e.loaded) {
		return false, nil
	}
	d.log.WithField("network", n.rec.ID).WithField("endpoint", e.rec.ID).
		Warnf("forgotten: nobody uses its link any more, and its address %s is given out again", e.rec.Addresses())
	return true, d.removeEndpoints(ctx, n, e)
}

// finish removes an endpoint, including one whose removal failed before.
func (d *Driver) finish(ctx context.Context, n *network, e *endpoint) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	d.mu.Lock()
	there := n.endpoints[e.rec.ID] == e
	d.mu.Unlock()
	if !there {
		return nil
	}
	return d.removeEndpoints(ctx, n, e)
}

// removeEndpoints removes endpoints of a network from the kernel, then from the store. Each is
// locked, or the network for writing. One call deletes all links, so that the kernel's waits run in
// parallel.
func (d *Driver) removeEndpoints(ctx context.Context, n *network, list ...*endpoint) error {
	var all datapath.State
	d.mu.Lock()
	for _, e := range list {
		e.doomed = true
		all.Add(d.endpointState(n, e))
	}
	d.mu.Unlock()
	if !all.Empty() {
		if err := d.kernel.Remove(ctx, all.Without(datapath.State{})); err != nil {
			return err
		}
	}
	for _, e := range list {
		if err := d.forget(ctx, n, e); err != nil {
			return err
		}
	}
	return nil
}

// forget deletes the record of an endpoint that has no kernel objects left.
func (d *Driver) forget(ctx context.Context, n *network, e *endpoint) error {
	if err := d.eps.Delete(ctx, record.EndpointKey(n.rec.ID, e.rec.ID)); err != nil {
		return err
	}
	d.mu.Lock()
	n.strike(e)
	d.regroup(e, "")
	d.mu.Unlock()
	d.shareOne(n, e)
	return nil
}

// save writes the record and then adopts it. If the write fails, the old record stays, and the next
// reconciliation writes that one again, because the outcome may be unknown.
func (d *Driver) save(ctx context.Context, e *endpoint, rec record.Endpoint) error {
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

// settle adopts a record that the kernel already matches, then writes it. If the write fails, the
// next reconciliation repeats it.
func (d *Driver) settle(ctx context.Context, e *endpoint, rec record.Endpoint) error {
	d.mu.Lock()
	e.set(rec)
	d.mu.Unlock()
	return d.save(ctx, e, rec)
}

// set adopts a record. d.mu is held.
func (e *endpoint) set(rec record.Endpoint) {
	e.rec = rec
	if !slices.ContainsFunc(rec.Ports, record.PublishedPort.Fallback) {
		e.taker, e.yields = "", false
	}
}

// become changes an endpoint to rec: first the record, then the kernel. If the kernel fails, become
// restores both. It removes objects that rec no longer needs last. It does not check the objects in
// there again: each check of a link waits for all other changes of links.
func (d *Driver) become(ctx context.Context, n *network, e *endpoint, rec record.Endpoint, there datapath.State) error {
	old, before := e.rec, d.endpointState(n, e)
	if !record.Equal(rec, old) {
		if err := d.save(ctx, e, rec); err != nil {
			return d.release(ctx, record.Extra(rec.Ports, old.Ports), err)
		}
	}
	after := d.endpointState(n, e)
	if old.Joined && rec.Joined {
		after.Children, before.Children = nil, nil // in the container, not visible here
	}
	if err := d.ensureOn(ctx, n, after.Minus(there)); err != nil {
		ctx, cancel := cleanup(ctx)
		defer cancel()
		// Ensure has undone what it created, but not what it repaired. Ports reserved
		// before must be released here.
		undo := d.kernel.Remove(ctx, after.Without(before))
		_, restore := d.kernel.Ensure(ctx, datapath.State{Veths: before.Veths})
		return join(err, undo, restore, d.settle(ctx, e, old))
	}
	if dropped := before.Without(after); !dropped.Empty() {
		return d.kernel.Remove(ctx, dropped)
	}
	return nil
}

// leave removes all but the link. The engine gives the name of the container's interface to the next one only if it finds
// the interface there and moves it back.
func (d *Driver) leave(ctx context.Context, n *network, e *endpoint) error {
	if e.rec.Left {
		return nil
	}
	all := d.endpointState(n, e)
	stay := left(all)
	if more := stay.Minus(all); !more.Empty() {
		if _, err := d.kernel.Ensure(ctx, more); err != nil {
			return err
		}
	}
	if rest := all.Without(stay); !rest.Empty() {
		if err := d.kernel.Remove(ctx, rest); err != nil {
			return err
		}
	}
	rec := e.rec
	rec.Left, rec.Programmed, rec.Ports = true, false, nil
	rec.Joined, rec.Reach, rec.Host, rec.Sandbox = false, false, nil, ""
	d.mu.Lock()
	e.joined, e.gone, e.beside, e.also = false, false, nil, nil
	e.loaded = false // DeleteEndpoint follows
	d.mu.Unlock()
	err := d.settle(ctx, e, rec)
	d.mu.Lock()
	d.regroup(e, "")
	d.mu.Unlock()
	d.shareOne(n, e)
	return err
}
