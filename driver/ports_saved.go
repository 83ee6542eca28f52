package driver

import (
	"context"
	"errors"
	"net/netip"

	"github.com/weftnet/weft/driver/internal/savedports"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
)

// This file tells package savedports about the driver's networks and endpoints.

// forPortsLocked returns the network as package savedports takes it.
// The caller holds d.mu.
func (n *network) forPortsLocked() savedports.Network {
	return savedports.Network{Network: n.rec, Scope: n.scopeLocked(), OnLAN: n.traits.LAN != "", OwnIPAM: n.ownIPAM}
}

func (d *Driver) portNetworks() savedports.Networks {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.portNetworksLocked()
}

// portNetworksLocked returns all networks as package savedports takes them.
// The caller holds d.mu.
func (d *Driver) portNetworksLocked() savedports.Networks {
	all := make(savedports.Networks, len(d.networks))
	for id, n := range d.networks {
		all[id] = n.forPortsLocked()
	}
	return all
}

// hasEndpoint reports whether any network has the endpoint.
func (d *Driver) hasEndpoint(id string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, n := range d.networks {
		if e := n.endpoints[id]; e != nil && !e.deleting {
			return true
		}
	}
	return false
}

// offersSavedPortsLocked reports whether a container that joins the network may get ports by its name.
// The caller holds d.mu.
func (d *Driver) offersSavedPortsLocked(n *network) bool {
	return d.savedPorts.Offers(n.forPortsLocked())
}

// notePoolSettings queries the IPAM for whether it has the network's pools, and how long the network's ports are to
// outlive it. The query cannot wait until the network is deleted, because the engine releases the pools first.
//
// Upstream: Docker 29.6.0: daemon/libnetwork/network.go, delete.
func (d *Driver) notePoolSettings(n *network, rec record.Network) {
	if len(rec.Subnets) == 0 {
		return
	}
	_, _, ours := d.ipam.Chosen(rec.Tenant, rec.Subnets[0].Pool, netip.Addr{})
	keepTime := savedports.DefaultTime
	if keep, ok := d.ipam.KeepTime(d.scope(rec), rec.Subnets[0].Pool); ok {
		keepTime = keep
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	n.ownIPAM, n.keepTime = ours, keepTime
}

// noteFixedSubnets records which subnets of a new network the user wrote. The IPAM knows that only until the plugin stops.
func (d *Driver) noteFixedSubnets(ctx context.Context, id string) {
	rec, ok := d.networkRecord(id)
	if !ok || len(rec.Subnets) == 0 || d.traits(rec).LAN != "" {
		return
	}
	var fixed []netip.Prefix
	for _, s := range rec.Subnets {
		automatic, _, ours := d.ipam.Chosen(rec.Tenant, s.Pool, netip.Addr{})
		if !ours {
			return
		}
		if !automatic {
			fixed = append(fixed, s.Pool)
		}
	}
	if err := d.savedPorts.SetFixedSubnets(ctx, id, fixed); err != nil {
		d.log.WithField("network", id).WithError(err).Warn("could not record who chose the subnet; ports of `weft publish` may not return to this network")
	}
}

// savePortsOfRemovedNetworkLocked lets the saved ports of a network outlive its removal.
// The caller holds n.mu for writing.
func (d *Driver) savePortsOfRemovedNetworkLocked(ctx context.Context, n *network) error {
	if n.rec.Pending {
		return nil
	}
	d.mu.Lock()
	removed, keepTime := n.forPortsLocked(), n.keepTime
	others := d.portNetworksLocked()
	d.mu.Unlock()
	delete(others, n.id)
	return d.savedPorts.RemoveNetwork(ctx, removed, others, keepTime)
}

// recoverSavedPorts brings the saved ports in line with the loaded networks and endpoints.
func (d *Driver) recoverSavedPorts(ctx context.Context) {
	var containers [][]record.Endpoint
	d.mu.Lock()
	for _, n := range d.networks {
		for _, e := range n.endpoints {
			if e.holdsLocked() && len(e.rec.Added) > 0 {
				containers = append(containers, append(d.siblingRecordsLocked(e), e.rec))
			}
		}
	}
	d.mu.Unlock()
	if err := d.savedPorts.Recover(ctx, d.portNetworks(), containers); err != nil {
		d.log.WithError(err).Warn("could not update the records of `weft publish`")
	}
}

// siblingRecordsLocked returns the other endpoints of an endpoint's container.
// The caller holds d.mu.
func (d *Driver) siblingRecordsLocked(e *endpoint) (list []record.Endpoint) {
	for _, o := range d.siblings[e.sandbox] {
		if o != e {
			list = append(list, o.rec)
		}
	}
	return list
}

// blockedPortsLocked returns the mappings that an endpoint would serve, but that must stay closed.
// The caller holds d.mu.
func (d *Driver) blockedPortsLocked(networks savedports.Networks, e *endpoint) (list []status.BlockedPort) {
	if !e.holdsLocked() || !e.rec.Programmed {
		return nil
	}
	for _, m := range e.rec.Added {
		err := d.savedPorts.Check(networks, e.rec, m)
		if err != nil && !errors.Is(err, savedports.ErrUnpublished) && !savedports.IsOpen(networks, e.rec, m) {
			list = append(list, status.BlockedPort{Port: m.String(), Reason: err.Error()})
		}
	}
	return list
}
