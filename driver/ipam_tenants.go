package driver

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"

	wire "github.com/docker/go-plugins-helpers/network"

	"github.com/weftnet/weft/driver/internal/request"
	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/allocation"
)

// networksOfLocked yields the networks of a tenant, or with "", those without one, with their IDs. It leaves out inactive
// networks, which have no pools.
// The caller holds d.mu while it iterates.
func (d *Driver) networksOfLocked(tenant string) iter.Seq2[string, *network] {
	return func(yield func(string, *network) bool) {
		for id, n := range d.networks {
			if n.rec.Tenant == tenant && !n.inactive.Load() && !yield(id, n) {
				return
			}
		}
	}
}

// TenantOf returns the tenant of a network whose ID starts with id, or "".
func (d *Driver) TenantOf(id string) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	for have, n := range d.networks {
		if strings.HasPrefix(have, id) {
			return n.rec.Tenant
		}
	}
	return ""
}

// scope returns what tells a network from others with the same subnet; see [IPAM].
func (d *Driver) scope(n record.Network) string { return allocation.Scope(n.Tenant, d.traits(n).LAN) }

// scopeLocked is [Driver.scope] for a network in the table.
// The caller holds n.mu or d.mu.
func (n *network) scopeLocked() string { return allocation.Scope(n.rec.Tenant, n.traits.LAN) }

// adaptToTenant sets the tenant of a requested network, and the options that follow from it.
func (d *Driver) adaptToTenant(ctx context.Context, n *record.Network, req wire.CreateNetworkRequest) (err error) {
	n.Tenant, err = d.findTenant(ctx, req)
	if err != nil || n.Tenant == "" {
		return err
	}
	if err := mode.ForTenant(d.backends[n.Mode], n); err != nil {
		return fmt.Errorf("ipam option tenant=%s: %w", n.Tenant, err)
	}
	return nil
}

// findTenant returns the tenant of a requested network. All pools of a network have the same IPAM options, so the first
// one decides.
func (d *Driver) findTenant(ctx context.Context, req wire.CreateNetworkRequest) (string, error) {
	if old, exists := d.networkRecord(req.NetworkID); exists {
		return old.Tenant, nil
	}
	if name, known := allocation.TenantFrom(ctx); known {
		return name, nil
	}
	pools := slices.Concat(req.IPv4Data, req.IPv6Data)
	if len(pools) == 0 {
		return "", nil
	}
	subnets, err := request.Subnets(pools[:1])
	if err != nil || len(subnets) == 0 {
		return "", err
	}
	return d.ipam.TenantOfNewNetwork(ctx, pools[0].AddressSpace, subnets[0].Pool)
}
