package driver

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/weftnet/weft/driver/publish"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// If Join or ProgramExternalConnectivity fails, Docker 29 removes the network from the container's configuration, and
// the next start succeeds without it. A failed CreateEndpoint changes nothing, so weft checks the ports there first.
//
// Upstream: Docker 29.0.0, 29.7.2 (not 28.5.2): daemon/container_operations.go, connectToNetwork.

// precheckPortsLocked returns the error with which publishing a new endpoint's ports is going to fail, if weft can
// tell. It reserves nothing.
// The caller holds n.mu.
func (d *Driver) precheckPortsLocked(ctx context.Context, r endpointRequest) error {
	if len(r.portMap.Bindings) == 0 {
		return nil
	}
	if r.n.lacksHostInterfaceLocked() {
		if err := d.checkHostMayJoin(r.n.rec); err != nil {
			return fmt.Errorf("publish ports: %w", err)
		}
	}
	if !d.publishesIfAloneLocked(r) || d.mayPublishElsewhere(r.n, r.portMap) {
		return nil
	}
	wishes, err := r.n.portWishesLocked(r.rec, r.portMap)
	if err != nil {
		return err
	}
	_, err = publish.Choose(ctx, d.checkPortFree, nil, wishes)
	if errors.Is(err, datapath.ErrPortInUse) && d.besideOtherInstance(ctx) {
		return nil // That plugin may hold the port for this very container.
	}
	return r.n.adviseOnTakenPort(err)
}

// besideOtherInstance reports whether another weft has links on this host.
func (d *Driver) besideOtherInstance(ctx context.Context) bool {
	links, _ := d.hostLinks(ctx).Links() // Without the list, the port counts as another program's.
	return slices.ContainsFunc(links, func(link datapath.LinkFacts) bool { return link.Other })
}

// checkPortFree is a [publish.Reserve] that reserves nothing.
func (d *Driver) checkPortFree(ctx context.Context, r datapath.PortRequest) (uint16, error) {
	if r.First == 0 { // Any port will do.
		return 0, nil
	}
	r.DryRun = true
	return d.kernel.Reserve(ctx, r)
}

// publishesIfAloneLocked reports whether a new endpoint gets the ports of a container that has no other endpoint.
// The caller holds n.mu.
func (d *Driver) publishesIfAloneLocked(r endpointRequest) bool {
	if r.n.rec.Options.NoDefaultRoute() {
		return !r.rec.EgressGateway
	}
	at := d.backends[r.n.rec.Mode].Attach(r.n.rec, r.rec)
	if len(at.Gateways) > 0 {
		return true
	}
	// Older engines publish no ports behind a default route without a gateway. They send no names either.
	// Upstream: Docker 27.5.1 (not 29.6.0): libnetwork/default_gateway.go, getGatewayEndpoint.
	return r.name != "" && slices.ContainsFunc(at.Routes, func(route record.Route) bool {
		return route.Destination.Bits() == 0 && !route.NextHop.IsValid()
	})
}

// mayPublishElsewhere reports whether the container that is connecting to n may have its ports on another network
// already. CreateEndpoint does not identify the container, so this is true of any endpoint that cannot be ruled out.
func (d *Driver) mayPublishElsewhere(n *network, portMap publish.Map) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, other := range d.networks {
		if other == n {
			continue
		}
		for _, e := range other.endpoints {
			if slices.ContainsFunc(e.rec.Ports, portMap.Requests) && d.mayBeConnectingLocked(e) {
				return true
			}
		}
	}
	return false
}

// The engine calls EndpointOperInfo for a container's endpoints before it creates another one with a port map, and again
// after that one has joined. So the calls show which containers are not being connected to a further network.
//
// Upstream: Docker 29.6.0: daemon/network.go, buildPortsRelatedCreateEndpointOptions, getPortMapInfo.

// connectPhase is what the engine's calls have shown of an endpoint's container.
type connectPhase int

const (
	phaseUnknown  connectPhase = iota // There has been no such call since the plugin started.
	phaseJoining                      // The container has joined a network of weft's, and EndpointOperInfo is due.
	phaseSettled                      // The last call was the EndpointOperInfo that ends a connect.
	phaseChanging                     // Another call came last, which may have begun a connect.
)

// setPhaseLocked sets the phase of a sandbox's endpoints.
// The caller holds d.mu.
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

// mayBeConnectingLocked reports whether the engine may be connecting an endpoint's container to a further network.
// The caller holds d.mu.
func (d *Driver) mayBeConnectingLocked(e *endpoint) bool {
	if e.phase == phaseUnknown { // The plugin's previous process may have received the first call of a connect.
		return d.now().Sub(d.started) < joinTime
	}
	return e.phase != phaseSettled
}
