package driver

import (
	"context"
	"net/netip"
	"slices"
	"strings"

	wire "github.com/docker/go-plugins-helpers/network"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/swarm"
)

// poolUserPrefix and a network's ID are the key that marks a LAN network whose IPv4 pools are from weft's IPAM. Only
// CreateNetwork shows that. Earlier releases would refuse a new field in the network's record.
const poolUserPrefix = "pooluser/"

// PoolUsers counts a tenant's LAN networks that are known to have a subnet from weft's IPAM.
func (d *Driver) PoolUsers(tenant string, subnet netip.Prefix) (count int) {
	hasSubnet := func(s record.Subnet) bool { return s.Pool == subnet }
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, n := range d.Tenant(tenant).networks() {
		if n.poolUser.Load() && !n.deleting && slices.ContainsFunc(n.rec.Subnets, hasSubnet) {
			count++
		}
	}
	return count
}

// notePoolUser marks a network after CreateNetwork. A swarm's network gets no mark, because it can outlive its pools.
func (d *Driver) notePoolUser(ctx context.Context, req wire.CreateNetworkRequest) {
	if swarm.IsNetwork(req.NetworkID) || !slices.ContainsFunc(req.IPv4Data, d.isLocalPool) {
		return
	}
	d.change.Lock()
	defer d.change.Unlock()
	n := d.networks[req.NetworkID]
	if n == nil || n.traits.LAN == "" {
		return
	}
	if err := d.nets.Set(ctx, poolUserPrefix+req.NetworkID, []byte("true")); err != nil {
		d.log.WithField("network", req.NetworkID).WithError(err).Warn("could not record the IPAM driver; a DHCP server may refuse --ip with --mac-address")
		return
	}
	n.poolUser.Store(true)
}

// isLocalPool reports whether a pool is from the local address space of weft's IPAM.
func (d *Driver) isLocalPool(data *wire.IPAMData) bool {
	return data != nil && data.AddressSpace == d.ipam.LocalSpace
}

// forgetPoolUser deletes the mark of a network that is being removed.
func (d *Driver) forgetPoolUser(ctx context.Context, n *network) error {
	if !n.poolUser.Load() {
		return nil
	}
	return d.nets.Delete(ctx, poolUserPrefix+n.rec.ID)
}

// loadPoolUsers reads the marks, and deletes those of networks that an earlier release deleted.
func (d *Driver) loadPoolUsers(ctx context.Context, networks map[string]*network) error {
	list, err := d.nets.List(ctx, poolUserPrefix)
	if err != nil {
		return err
	}
	for _, r := range list {
		if n := networks[strings.TrimPrefix(r.Key, poolUserPrefix)]; n != nil {
			n.poolUser.Store(true)
		} else if err := d.nets.Delete(ctx, r.Key); err != nil {
			return err
		}
	}
	return nil
}
