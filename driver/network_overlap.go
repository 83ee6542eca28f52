package driver

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/conflict"
	"github.com/weftnet/weft/driver/record"
)

// Overlapping networks are networks of one host whose subnets overlap, and which are different Ethernet segments.
// Neither the host nor a container may be on both sides: an address would no longer say which container is meant.

// overlappingNetworksLocked returns the IDs of the networks that overlap with rec, in ascending order.
// The caller holds d.mu.
func (d *Driver) overlappingNetworksLocked(rec record.Network) (ids []string) {
	traits := d.traits(rec)
	if !conflict.WithoutHost(rec, traits) {
		return nil
	}
	for id, o := range d.networks {
		if id != rec.ID && !o.deleting && conflict.Twins(rec, o.rec, traits, o.traits) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// hasOverlappingNetwork reports whether another network overlaps with this one.
func (d *Driver) hasOverlappingNetwork(id string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.networks[id]
	return n != nil && len(d.overlappingNetworksLocked(n.rec)) > 0
}

// checkOverlappingPoolsLocked rejects a new network if an overlapping one has the same tenant and subnet, and weft's
// IPAM has a pool for either. Driver and IPAM query each other by tenant and subnet, so they would take one network's
// containers for the other's.
// The caller holds d.change.
func (d *Driver) checkOverlappingPoolsLocked(rec record.Network) error {
	d.mu.Lock()
	overlapping := d.overlappingNetworksLocked(rec)
	d.mu.Unlock()
	if len(overlapping) == 0 {
		return nil
	}
	for _, s := range rec.Subnets {
		if _, _, ours := d.ipam.Chosen(rec.Tenant, s.Pool, netip.Addr{}); !ours {
			continue
		}
		for _, id := range d.NetworksWith(rec.Tenant, s.Pool) {
			if slices.Contains(overlapping, id) {
				return fmt.Errorf("subnet %s overlaps with one of network %s, and weft's IPAM cannot tell the two apart; "+
					"give each network that uses it an --ipam-opt tenant=NAME of its own, or choose another --subnet", s.Pool, record.Short(id))
			}
		}
	}
	return nil
}

// checkHostMayJoin returns an error for an overlapping network, which cannot give the host an address or a route.
func (d *Driver) checkHostMayJoin(rec record.Network) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	overlapping := d.overlappingNetworksLocked(rec)
	if len(overlapping) == 0 {
		return nil
	}
	return fmt.Errorf("network %s overlaps with network %s, so the host cannot tell their containers apart; "+
		"use a network with a subnet of its own", record.Short(rec.ID), record.Short(overlapping[0]))
}

// checkNotOnOverlappingNetwork rejects a container that is already on a network that overlaps with n.
func (d *Driver) checkNotOnOverlappingNetwork(n *network, sandbox string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, e := range d.siblings[sandbox] {
		o := d.networks[e.rec.Network]
		if o == nil || o == n || !e.holdsLocked() {
			continue
		}
		if conflict.Twins(n.rec, o.rec, n.traits, o.traits) {
			return fmt.Errorf("network %s overlaps with network %s, which the container is on; "+
				"leave that first: docker network disconnect %[2]s CONTAINER", record.Short(n.id), record.Short(o.id))
		}
	}
	return nil
}
