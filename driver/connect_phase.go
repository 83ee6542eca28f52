package driver

// The engine calls EndpointOperInfo for a container's endpoints before it creates another one with a port map, and again
// after that one has joined. So the calls show which containers are not being connected to a further network.

// connectPhase is what the engine's calls have shown of an endpoint's container.
type connectPhase int

const (
	phaseUnknown  connectPhase = iota // There has been no such call since the plugin started.
	phaseJoining                      // The container has joined a network of weft's, and EndpointOperInfo is due.
	phaseSettled                      // The last call was the EndpointOperInfo that ends a connect.
	phaseChanging                     // Another call came last, which may have begun a connect.
)

// setPhaseLocked sets the phase of a sandbox's endpoints. d.mu is held.
func (d *Driver) setPhaseLocked(sandbox string, phase connectPhase) {
	for _, e := range d.siblings[sandbox] {
		e.phase = phase
	}
}

// advancePhase notes a call of EndpointOperInfo.
func (d *Driver) advancePhase(networkID, endpointID string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.networks[networkID]
	if n == nil || n.endpoints[endpointID] == nil {
		return
	}
	e := n.endpoints[endpointID]
	if e.phase == phaseJoining {
		e.phase = phaseSettled
	} else {
		e.phase = phaseChanging
	}
}

// mayBeConnectingLocked reports whether the engine may be connecting an endpoint's container to a further network. d.mu
// is held.
func (d *Driver) mayBeConnectingLocked(e *endpoint) bool {
	if e.phase == phaseUnknown { // The plugin's previous process may have received the first call of a connect.
		return d.now().Sub(d.started) < joinTime
	}
	return e.phase != phaseSettled
}
