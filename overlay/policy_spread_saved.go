package overlay

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/swarm"
)

// A swarm removes a network from a node with its last task, and may start the next task on a node that has never heard
// of `weft policy set`. So a node goes on advertising the policy. Like that of a routed network, this advertisement has
// no port, and no host builds anything for it.

// savedPolicyID stands in for the network's ID in such an entry of Cluster.routed.
const savedPolicyID = "saved policy"

// savedPolicyAdvertisement returns an advertisement whose VNI and subnet are hashes of a swarm network's ID. The
// network's own VNI would not do, because a later network can have it.
func savedPolicyAdvertisement(id string) cluster.Advertisement {
	const belowRouted = 1 << 23
	sum := sha256.Sum256([]byte(id))
	vni := firstVNI + binary.BigEndian.Uint32(sum[16:])%(belowRouted-firstVNI)
	sum[0] = 0xfd
	subnet := netip.PrefixFrom(netip.AddrFrom16([16]byte(sum[:16])), 128)
	return cluster.Advertisement{VNI: vni, Subnets: []netip.Prefix{subnet}}
}

// PublishSavedPolicies advertises the policies of a swarm's networks that this node no longer has, and withdraws all
// others. Each record has only its ID and its policy.
func (c *Cluster) PublishSavedPolicies(networks []record.Network) {
	c.mu.Lock()
	defer c.mu.Unlock()
	published := map[uint32]bool{}
	for _, n := range networks {
		p := savedPolicyAdvertisement(n.ID)
		p.Name, p.Policy = c.c.Name, policyOf(n)
		if other, taken := c.routed[p.VNI]; taken && other.id != savedPolicyID || c.networks[p.VNI] != nil || published[p.VNI] {
			continue
		}
		published[p.VNI] = true
		c.routed[p.VNI] = routedNetwork{id: savedPolicyID, advertisement: p}
		c.advertiseRouted(p)
	}
	for vni, x := range c.routed {
		if x.id == savedPolicyID && !published[vni] {
			delete(c.routed, vni)
			c.table.Set(cluster.Advertisement{Name: c.c.Name, VNI: vni, Gone: true})
		}
	}
}

// withSavedPolicies returns the advertisements from which a new network takes its policy. If no other node has a swarm's
// network, those are from the nodes that had it.
func (c *Cluster) withSavedPolicies(ctx context.Context, n record.Network, others []cluster.Advertisement) []cluster.Advertisement {
	hasNetwork := func(p cluster.Advertisement) bool { return p.Host != c.c.Host && !p.Gone }
	if !swarm.IsNetwork(n.ID) || slices.ContainsFunc(others, hasNetwork) {
		return others
	}
	want := savedPolicyAdvertisement(n.ID)
	isOther := func(p cluster.Advertisement) bool { return !slices.Equal(p.Subnets, want.Subnets) }
	return slices.DeleteFunc(slices.Clone(c.queryHosts(ctx, want.VNI)), isOther)
}
