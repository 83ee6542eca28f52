package driver

// advertise advertises this host's endpoints of a network.
func (d *Driver) advertise(n *network) {
	d.recorder.Wake()
	if !n.traits.Spans {
		d.advertiseRouted(n)
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if n.deleting {
		return
	}
	list := n.holdingLocked()
	if n.rec.Host.ID != "" {
		list = append(list, n.rec.Host)
	}
	d.cluster.Publish(n.rec, list)
}

// advertiseEndpoint advertises a change of one endpoint.
func (d *Driver) advertiseEndpoint(n *network, e *endpoint) {
	d.recorder.Wake()
	if !n.traits.Spans {
		d.advertiseRouted(n)
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if n.deleting {
		return
	}
	if now := n.endpoints[e.rec.ID]; now != nil { // A new endpoint may have the same ID by now.
		e = now
	}
	d.cluster.PublishOne(n.rec, e.rec, e.holdsLocked())
}

// advertiseAll advertises all networks after a start. It also loads the recorded advertisements of other hosts,
// reachable or not, so that the first reconciliation keeps the entries for their endpoints.
func (d *Driver) advertiseAll() {
	d.mu.Lock()
	list := make([]*network, 0, len(d.networks))
	for _, n := range d.networks {
		if n.traits.Spans && !n.deleting {
			list = append(list, n)
		}
	}
	d.mu.Unlock()
	for _, n := range list {
		d.advertise(n)
	}
	for _, n := range d.routedNetworks() {
		d.advertiseRouted(n)
		n.table.Store(n.table.Load().With(d.containers(n), d.remoteParties(n.rec)))
	}
	for _, n := range list { // Advertise all networks first: one network's remote entries may depend on the other networks.
		remote := d.cluster.Remote(n.rec)
		n.table.Store(n.table.Load().With(d.containers(n), d.remoteParties(n.rec)))
		d.mu.Lock()
		n.remote, n.followed = remote, remote
		n.serves.Store(len(remote.ServiceEntries) > 0)
		d.mu.Unlock()
	}
}
