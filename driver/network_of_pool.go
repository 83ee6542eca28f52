package driver

import (
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/probehint"
)

// An address request names a pool, and the engine never says which network has that pool. If networks share a subnet,
// the driver needs to know, because they may differ in their parent and in the option probe.

// noteSolePools learns the pool IDs of a new network's subnets that no other network has.
func (d *Driver) noteSolePools(n *network, rec record.Network) {
	if d.ipam.SolePool == nil || n.traits.LAN == "" {
		return
	}
	for _, s := range rec.Subnets {
		d.notePoolID(n, s.Pool, d.ipam.SolePool(d.scope(rec), s.Pool))
	}
}

// notePoolOfAddress learns a pool ID from the address of a new endpoint.
func (d *Driver) notePoolOfAddress(n *network, rec record.Network, a netip.Addr) {
	if s, ok := rec.Subnet(a); ok && d.ipam.PoolOfAddress != nil {
		d.notePoolID(n, s.Pool, d.ipam.PoolOfAddress(d.scope(rec), s.Pool, a))
	}
}

func (d *Driver) notePoolID(n *network, subnet netip.Prefix, id string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if id != "" {
		n.poolIDs[subnet] = id
	}
}

// requestingNetwork returns the network for which an address is requested, among the LAN networks with its subnet, or
// nil if there are none. If that is uncertain, it prefers one that probes. Driver.mu is held.
func requestingNetwork(list []*network, subnet netip.Prefix, hint probehint.Hint) *network {
	if len(list) == 0 {
		return nil
	}
	if hint.PoolID != "" {
		list = preferNetworks(list, func(n *network) bool { return n.poolIDs[subnet] == hint.PoolID })
		list = preferNetworks(list, func(n *network) bool { return n.poolIDs[subnet] == "" })
	}
	list = preferNetworks(list, func(n *network) bool { return n.traits.LAN == hint.DHCPLink })
	list = preferNetworks(list, func(n *network) bool { return n.probeLink() != "" })
	return list[0]
}

// preferNetworks returns the networks that match, or all if none does. It overwrites list.
func preferNetworks(list []*network, match func(*network) bool) []*network {
	if !slices.ContainsFunc(list, match) {
		return list
	}
	return slices.DeleteFunc(list, func(n *network) bool { return !match(n) })
}
