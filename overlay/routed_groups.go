package overlay

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/cluster"
)

// routedNetwork is a network in mode routed. It has no tunnel, so its advertisement has no port. Hosts advertise it only
// for the policy groups of its endpoints.
type routedNetwork struct {
	id            string
	advertisement cluster.Advertisement // without this host's addresses
}

// Clustered reports whether this host is configured for a cluster.
func (c *Cluster) Clustered() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.c.Ready(c.join)
}

// SharesGroups reports whether this host advertises a routed network to a cluster.
func (c *Cluster) SharesGroups(n record.Network) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	x, ok := c.routed[n.RoutedVNI()]
	return ok && x.id == n.ID && c.c.Ready(c.join)
}

// PublishRouted advertises a routed network with all its endpoints, unless another network has its VNI. The first call
// also restores the advertisements of other hosts that the previous process saved.
func (c *Cluster) PublishRouted(n record.Network, endpoints []record.Endpoint) {
	p := cluster.Advertisement{Name: c.c.Name, VNI: n.RoutedVNI(), Subnets: n.RoutedSubnets()}
	for _, e := range endpoints {
		o := cluster.Endpoint{MAC: e.MAC, Groups: e.Groups}
		for _, a := range e.Addrs {
			o.Addrs = append(o.Addrs, a.Addr())
		}
		p.Endpoints = append(p.Endpoints, o)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if x, ok := c.routed[p.VNI]; ok && x.id != n.ID || c.networks[p.VNI] != nil {
		c.c.Log.WithField("network", n.ID).Warnf("groups hold on this host only, because another network has VNI %d; choose another subnet", p.VNI)
		return
	}
	c.routed[p.VNI] = routedNetwork{id: n.ID, advertisement: p}
	c.advertiseRouted(p)
	c.restoreSaved(p.VNI)
}

// advertiseRouted puts an advertisement into the Table, with this host's addresses. These are missing until the underlay
// is found, but no transport runs before that; mu is held.
func (c *Cluster) advertiseRouted(p cluster.Advertisement) {
	p.VTEP = c.activeUnderlay.Addr
	p.Ways.Also = c.otherUnderlays()
	c.table.Set(p)
}

// WithdrawRouted advertises that this host has left a routed network.
func (c *Cluster) WithdrawRouted(n record.Network) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if vni := n.RoutedVNI(); c.routed[vni].id == n.ID {
		delete(c.routed, vni)
		c.table.Set(cluster.Advertisement{Name: c.c.Name, VNI: vni, Gone: true})
	}
}

// RoutedParties returns the policy role of each address that other hosts advertise for a routed network.
func (c *Cluster) RoutedParties(n record.Network) map[netip.Addr]policy.Party {
	parties := map[netip.Addr]policy.Party{}
	for a, m := range c.routedMembers(n.ID) {
		parties[a] = policy.Party{Member: true, Groups: m.Groups}
	}
	return parties
}

// RoutedMembers returns a Member for each address that other hosts advertise for the routed network with the ID.
func (c *Cluster) RoutedMembers(id string) (list []matrix.Member) {
	members := c.routedMembers(id)
	for _, a := range slices.SortedFunc(maps.Keys(members), netip.Addr.Compare) {
		list = append(list, matrix.Member{Groups: members[a].Groups, Addrs: []netip.Addr{a}, Host: members[a].Host})
	}
	return list
}

func (c *Cluster) routedMembers(id string) map[netip.Addr]cluster.RoutedMember {
	c.mu.Lock()
	defer c.mu.Unlock()
	for vni, x := range c.routed {
		if x.id == id && c.c.Ready(c.join) {
			return c.table.RoutedMembers(vni)
		}
	}
	return nil
}

// isRouted reports whether a routed network of this host has the VNI.
func (c *Cluster) isRouted(vni uint32) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, ok := c.routed[vni]
	return ok
}
