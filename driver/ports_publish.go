package driver

import (
	"context"
	"errors"
	"fmt"
	"slices"

	wire "github.com/docker/go-plugins-helpers/network"

	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/publish"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/errtext"
	"github.com/weftnet/weft/internal/plugin"
)

// releasePorts frees ports that no record contains, and returns cause joined with any further error.
func (d *Driver) releasePorts(ctx context.Context, ports []record.PublishedPort, cause error) error {
	sockets := datapath.State{Sockets: mode.Published(ports, nil).Sockets}
	if sockets.Empty() {
		return cause
	}
	ctx, cancel := cleanup(ctx)
	defer cancel()
	return join(cause, d.kernel.Remove(ctx, sockets))
}

// portWishesLocked returns the mappings that a port map requests for an endpoint, or an error if the network cannot
// publish them.
// The caller holds n.mu.
func (n *network) portWishesLocked(e record.Endpoint, portMap publish.Map) ([]publish.Wish, error) {
	wishes, err := portMap.Wishes(n.rec, e)
	if err == nil && len(wishes) > 0 && n.traits.Closed != nil {
		return nil, fmt.Errorf("publish %s: %w, or remove -p", wishes[0], n.traits.Closed)
	}
	return wishes, err
}

// adviseOnTakenPort puts the usual cure before the error about a LAN container's host port. Docker's macvlan ignores -p,
// so containers that come from there often have the same one.
func (n *network) adviseOnTakenPort(err error) error {
	if n.traits.LAN == "" || !errors.Is(err, datapath.ErrPortTaken) {
		return err
	}
	return fmt.Errorf("%s, because it answers at its own address; remove -p (Compose: ports), or else resolve this: %w", errtext.NeedsNoPorts, err)
}

// publishPortsLocked publishes a container's ports on the endpoint that now has the container's default route.
// The caller holds e.mu.
func (d *Driver) publishPortsLocked(ctx context.Context, n *network, e *endpoint, portMap publish.Map) error {
	wishes, err := n.portWishesLocked(e.rec, portMap)
	if err != nil {
		return err
	}
	if n.rec.Options.Egress != record.EgressDriver {
		return nil // Engines before 29 call ProgramExternalConnectivity for internal networks too.
	}
	if e.rec.Left {
		return errors.New("the endpoint has left the network")
	}
	if e.linkLost {
		return errors.New("the endpoint's link is gone; disconnect and reconnect the container")
	}
	given, added := publish.Split(e.rec.Ports)
	ports, err := publish.Choose(ctx, d.reserve, given, wishes)
	if err != nil {
		return d.releasePorts(ctx, ports, n.adviseOnTakenPort(err))
	}
	if !e.rec.Programmed {
		for _, line := range publish.Routed(wishes) {
			d.log.WithField("endpoint", e.rec.ID).Info(line)
		}
		for _, reason := range portMap.ClosedLoopback(n.rec, e.rec) {
			d.log.WithField("endpoint", e.rec.ID).Warn(reason)
		}
	}
	rec := e.rec
	rec.Programmed, rec.Ports = true, slices.Concat(ports, added)
	rec.Hairpin = rec.Hairpin || mode.Translated(ports)
	if len(ports) > 0 && e.sandbox != "" { // During Join, only the record has the sandbox.
		rec.Sandbox = e.sandbox
	}
	if err := d.updateEndpointLocked(ctx, n, e, rec, d.baseStateLocked(n, e)); err != nil {
		return err
	}
	d.advertiseEndpoint(n, e)
	d.reopenAddedLocked(ctx, n, e, e.rec.Added, portMap.No6To4)
	return nil
}

// baseStateLocked returns the objects that an endpoint in use has whatever ports it publishes.
// The caller holds e.mu.
func (d *Driver) baseStateLocked(n *network, e *endpoint) datapath.State {
	s := d.endpointStateLocked(n, e)
	return datapath.State{Veths: s.Veths, Shapers: s.Shapers, Markers: s.Markers, OVSPorts: s.OVSPorts, Forward4: s.Forward4, Forward6: s.Forward6}
}

// openRoutedPortsLocked opens the published ports that need no host port (gateway mode routed), whether or not the
// endpoint has the container's default route.
// The caller holds e.mu.
func (d *Driver) openRoutedPortsLocked(ctx context.Context, n *network, e *endpoint, portMap publish.Map) error {
	if n.rec.Options.Egress != record.EgressDriver || n.traits.Parent || e.rec.Programmed {
		return nil
	}
	wishes, err := portMap.Wishes(n.rec, e.rec)
	if err != nil {
		return err
	}
	fresh := record.Extra(publish.Direct(wishes), e.rec.Ports)
	if len(fresh) == 0 {
		return nil
	}
	rec := e.rec
	rec.Ports = slices.Concat(e.rec.Ports, fresh)
	return d.updateEndpointLocked(ctx, n, e, rec, d.baseStateLocked(n, e))
}

// unpublishPortsLocked frees the host ports. Ports that are open at the container's own address stay open.
// The caller holds e.mu.
func (d *Driver) unpublishPortsLocked(ctx context.Context, n *network, e *endpoint) error {
	stay := filter(e.rec.Ports, func(p record.PublishedPort) bool { return !p.Host.IsValid() })
	gone := record.Extra(e.rec.Ports, stay)
	if !e.rec.Programmed && len(gone) == 0 {
		return nil
	}
	have, want := mode.Published(e.rec.Ports, n.rec.Options.Trusted), mode.Published(stay, n.rec.Options.Trusted)
	s := have.Without(want)
	if !s.Empty() && !e.linkLost {
		if err := d.kernel.Remove(ctx, s); err != nil {
			return err
		}
	}
	rec := e.rec
	rec.Programmed, rec.Ports = false, stay
	err := d.commitEndpointLocked(ctx, e, rec)
	d.advertiseEndpoint(n, e)
	return err
}

// handleProgram handles ProgramExternalConnectivity: the endpoint has become its container's default route.
func (d *Driver) handleProgram(ctx context.Context, req plugin.ProgramExternalRequest) (plugin.Empty, error) {
	portMap, err := publish.ParseMap(req.Options)
	if err != nil {
		return plugin.Empty{}, err
	}
	return plugin.Empty{}, d.takeOverPorts(ctx, req.NetworkID, req.EndpointID, portMap)
}

// takeOverPorts moves a container's published ports to an endpoint. If that fails, the endpoints that had the ports get
// them back.
func (d *Driver) takeOverPorts(ctx context.Context, networkID, endpointID string, portMap publish.Map) error {
	freed, err := d.unpublishJoined(ctx, networkID, endpointID)
	took := false
	if err == nil {
		took, err = d.takeIPv6Ports(ctx, networkID, endpointID)
	}
	if err == nil {
		err = d.withEndpoint(networkID, endpointID, func(n *network, e *endpoint) error {
			return d.publishPortsLocked(ctx, n, e, portMap)
		})
	}
	if err != nil {
		ctx, cancel := cleanup(ctx)
		defer cancel()
		if took {
			d.returnIPv6Ports(ctx, endpointID, d.sandboxOf(networkID, endpointID))
		}
		for _, o := range freed {
			err = join(err, d.withEndpointIfAny(o.Network, o.ID, func(n *network, e *endpoint) error { return d.publishPortsLocked(ctx, n, e, portMap) }))
		}
	}
	if err == nil {
		sandbox := d.sandboxOf(networkID, endpointID)
		d.dropPortsToMove(ctx, sandbox)
		d.updateSiblings(ctx, sandbox)
	}
	return err
}

// handleRevoke handles RevokeExternalConnectivity: the endpoint is no longer its container's default route.
func (d *Driver) handleRevoke(ctx context.Context, req wire.RevokeExternalConnectivityRequest) (plugin.Empty, error) {
	sandbox := d.sandboxOf(req.NetworkID, req.EndpointID)
	err := d.withEndpointIfAny(req.NetworkID, req.EndpointID, func(n *network, e *endpoint) error {
		d.offerPortsToSiblingsLocked(n, e)
		return d.unpublishPortsLocked(ctx, n, e)
	})
	d.returnIPv6Ports(ctx, req.EndpointID, sandbox)
	return plugin.Empty{}, err
}
