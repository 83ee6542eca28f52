package driver

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/publish"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/internal/supervise"
)

// A network with egress_allow or an egress gateway gives no default route, so weft publishes a container's ports at
// Join. If the container is on a bridge of Docker's too, Docker publishes the same ports there, and fails if it cannot
// bind them. The engine joins the networks in any order, and tells a plugin nothing of the other networks. Two signs
// reveal such a bridge:
//
//   - If Docker's network came first, CreateEndpoint has no port map. Ports that are in use then count as Docker's.
//   - If Docker's network comes later, the engine calls EndpointOperInfo before and after it joins. weft lends the
//     ports at the first call: it closes their sockets, while the kernel still translates them. At the second call,
//     weft sees whether Docker has bound the ports. Older engines omit the second call, so weft also checks after
//     lendTime.
//
// Upstream: Docker 29.6.0: daemon/network.go, buildPortsRelatedCreateEndpointOptions, getPortMapInfo.

// lendTime limits how long the sockets of published ports stay closed for Docker to bind. It must be enough for the
// engine to join one network.
const lendTime = 10 * time.Second

// portHandover is what an endpoint without a default route knows about who publishes its container's ports. d.mu guards it.
type portHandover struct {
	portMap     publish.Map // portMap comes from Join, and is empty after a restart of the plugin.
	dockerFirst bool        // dockerFirst is set if the container joined a network of Docker's before this one.
	lentUntil   time.Time   // lentUntil is zero unless the ports' sockets are closed for Docker.
}

// due reports whether the ports' sockets are closed for Docker, and lendTime has passed.
func (h portHandover) due(now time.Time) bool {
	return !h.lentUntil.IsZero() && !now.Before(h.lentUntil)
}

// noteDockerNetwork notes whether the container of a new endpoint is on a network of Docker's. The engine omits the
// port map from CreateEndpoint if another endpoint reports published ports, and only the endpoints of built-in drivers
// can do that.
//
// Upstream: Docker 29.6.0: daemon/network.go, buildPortsRelatedCreateEndpointOptions, getPortMapInfo.
func (d *Driver) noteDockerNetwork(n *network, req plugin.CreateEndpointRequest) {
	_, hasPortMap := req.Options[plugin.OptionPortMap]
	d.mu.Lock()
	defer d.mu.Unlock()
	if e := n.endpoints[req.EndpointID]; e != nil {
		e.handover.dockerFirst = !hasPortMap
	}
}

// followDockerNetworks handles EndpointOperInfo by passing published ports between weft and Docker's networks. It logs
// errors, because the engine ignores them. No lock is held.
func (d *Driver) followDockerNetworks(ctx context.Context, networkID, endpointID string) {
	if !d.lacksDefaultRoute(networkID, endpointID) {
		return
	}
	err := d.withEndpointIfAny(networkID, endpointID, func(n *network, e *endpoint) error { return d.handOverPortsLocked(ctx, n, e) })
	if err != nil {
		d.log.WithField("endpoint", endpointID).WithError(err).Warn("could not update the published ports after a change of the container's networks")
	}
}

// handOverPortsLocked leaves the published ports to Docker if Docker has bound them, and reserves them again if Docker
// has released them. If weft then has the ports, it closes their sockets for a while: the engine may be about to join a
// network of its own.
// The caller holds e.mu.
func (d *Driver) handOverPortsLocked(ctx context.Context, n *network, e *endpoint) error {
	d.mu.Lock()
	was, holds := e.handover, e.holdsLocked()
	staysClosed := e.portsToMove.obstacle != nil || len(e.closedPorts) > 0
	afterJoin := e.phase == phaseSettled
	d.mu.Unlock()
	if !holds {
		return nil
	}
	var err error
	if len(givenSockets(e.rec)) > 0 {
		err = d.reclaimPortsLocked(ctx, n, e)
	} else if len(was.portMap.Bindings) > 0 && !staysClosed {
		err = d.publishAtJoinLocked(ctx, n, e, e.rec.Sandbox, was.portMap)
	}
	if errors.Is(err, datapath.ErrPortInUse) {
		return nil // Docker still has the ports.
	}
	sockets := givenSockets(e.rec)
	if err != nil || afterJoin || len(sockets) == 0 {
		return err
	}
	d.mu.Lock()
	e.handover.lentUntil = d.now().Add(lendTime)
	d.mu.Unlock()
	time.AfterFunc(lendTime, func() { supervise.Wake(d.lentPortsDue) })
	return d.kernel.Lend(ctx, sockets)
}

// reclaimPortsLocked opens the sockets again that an endpoint closed for Docker, or leaves the ports to Docker if it
// has bound one.
// The caller holds e.mu.
func (d *Driver) reclaimPortsLocked(ctx context.Context, n *network, e *endpoint) error {
	d.mu.Lock()
	lent := e.holdsLocked() && !e.handover.lentUntil.IsZero()
	e.handover.lentUntil = time.Time{}
	d.mu.Unlock()
	if !lent {
		return nil
	}
	err := d.kernel.Reclaim(ctx, givenSockets(e.rec))
	if errors.Is(err, datapath.ErrPortInUse) {
		return d.leavePortsToDockerLocked(ctx, n, e)
	}
	return err
}

// reclaimDuePorts calls reclaimPortsLocked for the endpoints whose sockets have been closed for longer than lendTime. No lock
// is held.
func (d *Driver) reclaimDuePorts(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, passTime)
	defer cancel()
	var due []record.Endpoint
	d.mu.Lock()
	for _, n := range d.networks {
		for _, e := range n.endpoints {
			if e.handover.due(d.now()) {
				due = append(due, e.rec)
			}
		}
	}
	d.mu.Unlock()
	for _, rec := range due {
		err := d.withEndpointIfAny(rec.Network, rec.ID, func(n *network, e *endpoint) error {
			d.mu.Lock()
			stillDue := e.handover.due(d.now())
			d.mu.Unlock()
			if !stillDue {
				return nil
			}
			return d.reclaimPortsLocked(ctx, n, e)
		})
		if err != nil { // The next reconciliation retries the reservation.
			d.log.WithField("endpoint", rec.ID).WithError(err).Warn("could not hold the container's published ports again")
		}
	}
}

// givenSockets returns the sockets of the ports that an endpoint publishes with -p.
func givenSockets(e record.Endpoint) []datapath.Socket {
	given, _ := publish.Split(e.Ports)
	return mode.Published(given, nil).Sockets
}

// leavePortsToDockerLocked frees the host ports of -p. The endpoint still serves the ports of `weft publish`, which
// Docker does not know, and those at the container's own address.
// The caller holds e.mu.
func (d *Driver) leavePortsToDockerLocked(ctx context.Context, n *network, e *endpoint) error {
	rec := e.rec
	rec.Programmed = true
	rec.Ports = slices.DeleteFunc(slices.Clone(rec.Ports), func(p record.PublishedPort) bool { return p.Host.IsValid() && !p.Added })
	if e.rec.Programmed && len(rec.Ports) == len(e.rec.Ports) {
		return nil
	}
	if err := d.updateEndpointLocked(ctx, n, e, rec, d.baseStateLocked(n, e)); err != nil {
		return err
	}
	d.log.WithField("endpoint", rec.ID).Info("the container's host ports are in use, and it is on a network of Docker's: weft leaves them to Docker")
	d.reopenAddedLocked(ctx, n, e, rec.Added, false)
	return nil
}
