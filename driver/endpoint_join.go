package driver

import (
	"cmp"
	"context"

	wire "github.com/docker/go-plugins-helpers/network"

	"github.com/weftnet/weft/driver/internal/request"
	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/publish"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/plugin"
)

// handleJoin connects an endpoint to its container, and tells the engine which interface, gateways and routes to set
// up.
func (d *Driver) handleJoin(ctx context.Context, req plugin.JoinRequest) (plugin.JoinResponse, error) {
	var resp plugin.JoinResponse
	portMap, err := publish.ParseMap(req.Options)
	if err != nil {
		return resp, err
	}
	if err := request.CheckIDs(req.NetworkID, req.EndpointID); err != nil {
		return resp, err
	}
	n := d.lookup(req.NetworkID)
	if n == nil {
		return resp, unknownNetwork(req.NetworkID)
	}
	if len(portMap.Bindings) > 0 || d.expectsAdded(n, req.SandboxKey) { // Create the host sub-interface first: that write-locks the network.
		if err := d.ensureHostInterface(ctx, n); err != nil {
			return resp, err
		}
	}
	err = d.withEndpointOf(n, req.EndpointID, func(n *network, e *endpoint) error {
		if err := d.joinEndpointLocked(ctx, n, e, req.SandboxKey, portMap); err != nil {
			return err
		}
		at := d.backends[n.rec.Mode].Attach(n.rec, e.rec).Named(e.rec.IfName)
		at.Routes = append(at.Routes, d.dhcpRoutes(e)...)
		replaceGateway(&at, n.rec, e.gateway)
		if e.rec.NoDefaultRoute {
			at = at.WithoutDefaultRoute()
		}
		d.addDNSDefaultRouteLocked(&at, n, e)
		resp = request.JoinAnswer(at)
		return nil
	})
	if err == nil && d.servesPortsBetter(n, req.EndpointID) {
		err = d.takeOverPorts(ctx, req.NetworkID, req.EndpointID, portMap)
	}
	if err != nil {
		return resp, err
	}
	if err := d.updateSiblingsAtJoin(ctx, req.SandboxKey); err != nil {
		return plugin.JoinResponse{}, err
	}
	d.shareAdded(ctx, req.SandboxKey)
	return resp, nil
}

// joinEndpointLocked makes the changes of Join in the store and the kernel.
// The caller holds e.mu.
func (d *Driver) joinEndpointLocked(ctx context.Context, n *network, e *endpoint, sandbox string, portMap publish.Map) error {
	if err := d.checkEgressLoopLocked(n, e, sandbox); err != nil {
		return err
	}
	publishes := d.publishesAtJoinLocked(n, e, sandbox, portMap)
	if err := d.checkHostDNSLocked(n, e, sandbox, mode.WithRouteChosen(n.rec, e.rec, publishes).NoDefaultRoute); err != nil {
		return err
	}
	if err := d.checkClosedDNSAtJoinLocked(ctx, n, e, portMap, publishes); err != nil {
		return err
	}
	if err := d.checkNotOnOverlappingNetwork(n, sandbox); err != nil {
		return err
	}
	if e.rec.Left || e.linkLost {
		if err := d.restoreLinksLocked(ctx, n, e, sandbox); err != nil {
			return err
		}
	}
	if err := d.recordGatewayLocked(ctx, e, n.router.Gateway); err != nil {
		return err
	}
	if err := d.enterSandboxLocked(ctx, n, e, mode.WithRouteChosen(n.rec, e.rec, publishes), sandbox); err != nil {
		return err
	}
	if err := d.openJoinPortsLocked(ctx, n, e, sandbox, portMap); err != nil {
		return err
	}
	d.markJoinedLocked(n, e, sandbox)
	d.updateHostAccess(ctx, n)
	d.warnNamelessLocked(n, e)
	d.inheritAddedLocked(ctx, n, e, e.requester)
	d.announceJoinedLocked(ctx, n, e)
	d.scheduleReprobeLocked(n, e)
	e.requester = ""
	d.recheckOwnershipLocked(n, e)
	return nil
}

// restoreLinksLocked recreates the links of an endpoint that has left or lost them, and assigns it to the sandbox. It
// returns an error if another endpoint has taken its address meanwhile.
// The caller holds e.mu.
func (d *Driver) restoreLinksLocked(ctx context.Context, n *network, e *endpoint, sandbox string) error {
	rec, wasLost := e.rec, e.linkLost
	if rec.Left { // An endpoint that has left has no published ports, so it needs no hairpin mode.
		rec.Left, rec.Hairpin = false, false
	}
	rec.Sandbox = sandbox
	if err := d.reclaimAddressesLocked(n, e, rec); err != nil {
		return err
	}
	if err := d.updateEndpointLocked(ctx, n, e, rec, datapath.State{}); err != nil {
		d.mu.Lock()
		e.linkLost = wasLost
		d.mu.Unlock()
		return err
	}
	d.advertiseEndpoint(n, e)
	return nil
}

// reclaimAddressesLocked makes an endpoint the holder of its addresses again, or returns an error if another one has
// them.
// The caller holds e.mu.
func (d *Driver) reclaimAddressesLocked(n *network, e *endpoint, rec record.Endpoint) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if other := cmp.Or(n.holderLocked(rec), d.holderOnSameLANLocked(n, rec)); other != nil {
		return inUseErrorLocked(other, rec)
	}
	e.linkLost = false
	n.addLocked(e)
	return nil
}

// enterSandboxLocked records the endpoint's sandbox. On a parent, the sub-interface then belongs to the container,
// which gets a route back to the host if the host needs to reach it. On a bridge, the endpoints of one container find
// each other by the sandbox (see container_networks.go). rec is the endpoint's record, with the choice of its default route.
// The caller holds e.mu.
func (d *Driver) enterSandboxLocked(ctx context.Context, n *network, e *endpoint, rec record.Endpoint, sandbox string) error {
	if !n.traits.Parent {
		rec.Sandbox = sandbox
		routeChanges := rec.NoDefaultRoute != e.rec.NoDefaultRoute || rec.Unmasqueraded != e.rec.Unmasqueraded
		if e.rec.Sandbox == sandbox && rec.KeepsRoute == e.rec.KeepsRoute && !routeChanges {
			return nil
		}
		if n.rec.Options.RouteTable != 0 || routeChanges { // On a routed network, the routes to the endpoint are added now.
			return d.updateEndpointLocked(ctx, n, e, rec, d.endpointStateLocked(n, e))
		}
		return d.saveEndpointLocked(ctx, e, rec)
	}
	rec.Joined, rec.Sandbox, rec.Reach, rec.Host = true, sandbox, n.rec.Access, nil
	if n.rec.Options.HostAccess {
		var err error
		if rec.Host, err = d.hostAddrsLocked(ctx, n); err != nil {
			return err
		}
	}
	return d.updateEndpointLocked(ctx, n, e, rec, datapath.State{})
}

// openJoinPortsLocked opens the published ports that do not wait for ProgramExternalConnectivity.
// The caller holds e.mu.
func (d *Driver) openJoinPortsLocked(ctx context.Context, n *network, e *endpoint, sandbox string, portMap publish.Map) error {
	if err := d.openRoutedPortsLocked(ctx, n, e, portMap); err != nil {
		return err
	}
	return d.publishAtJoinLocked(ctx, n, e, sandbox, portMap)
}

// markJoinedLocked notes in memory that the endpoint is in the sandbox.
// The caller holds e.mu.
func (d *Driver) markJoinedLocked(n *network, e *endpoint, sandbox string) {
	parentIndex := d.parentIndexLocked(n)
	d.mu.Lock()
	defer d.mu.Unlock()
	e.joined = true
	e.parentIndex = parentIndex
	d.setSandboxLocked(e, sandbox)
	d.setPhaseLocked(sandbox, phaseJoining)
	d.queryNamesSoonLocked(n)
}

// handleLeave disconnects an endpoint from its container, and updates the container's other endpoints.
func (d *Driver) handleLeave(ctx context.Context, req wire.LeaveRequest) (plugin.Empty, error) {
	sandbox := d.sandboxOf(req.NetworkID, req.EndpointID)
	err := d.withEndpointIfAny(req.NetworkID, req.EndpointID, func(n *network, e *endpoint) error {
		d.markSiblingsUnknownToEngineLocked(n, e)
		d.offerPortsToSiblingsLocked(n, e)
		d.noteStopOnLANLocked(n, e, e.holdsLocked())
		return d.leaveLocked(ctx, n, e)
	})
	d.returnIPv6Ports(ctx, req.EndpointID, sandbox)
	d.updateSiblings(ctx, sandbox)
	return plugin.Empty{}, err
}

// leaveLocked removes all kernel objects of an endpoint except its link, and marks the record as left. The link must
// stay: the engine reuses the interface's name in the container only if it finds the interface there and moves it back.
// The caller holds e.mu.
//
// Upstream: Docker 29.6.0: daemon/libnetwork/osl/interface_linux.go, RemoveInterface.
func (d *Driver) leaveLocked(ctx context.Context, n *network, e *endpoint) error {
	if e.rec.Left && !e.linkLost {
		return nil
	}
	all := d.endpointStateLocked(n, e)
	stay := stateAfterLeave(all)
	if err := d.ensureAny(ctx, stay.Minus(all)); err != nil {
		return err
	}
	if err := d.removeAny(ctx, all.Without(stay)); err != nil {
		return err
	}
	rec := recordAfterLeave(e.rec)
	d.mu.Lock()
	e.joined, e.linkLost, e.siblingLANs, e.siblingAddrs = false, false, nil, nil
	e.sharedSubnets, e.privateOnly, e.portRules = nil, false, portRules{}
	e.loaded = false // The engine is about to call DeleteEndpoint.
	d.mu.Unlock()
	err := d.commitEndpointLocked(ctx, e, rec)
	d.mu.Lock()
	d.setSandboxLocked(e, "")
	d.mu.Unlock()
	d.advertiseEndpoint(n, e)
	return err
}

// recordAfterLeave returns the record of an endpoint that is no longer in a container.
func recordAfterLeave(rec record.Endpoint) record.Endpoint {
	rec.Left, rec.Programmed, rec.Ports = true, false, nil
	rec.Drained, rec.Healthy = false, false
	rec.NoDefaultRoute, rec.KeepsRoute, rec.Unmasqueraded = false, false, false
	rec.Joined, rec.Reach, rec.Host, rec.Sandbox = false, false, nil, ""
	return rec
}
