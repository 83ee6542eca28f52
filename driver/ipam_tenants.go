package driver

import (
	"context"
	"fmt"
	"iter"
	"net/netip"
	"slices"
	"strings"

	wire "github.com/docker/go-plugins-helpers/network"

	"github.com/weftnet/weft/driver/internal/request"
	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/tenant"
)

// Tenant finds networks by their subnet, among those of one tenant. It answers the IPAM's queries.
type Tenant struct {
	driver *Driver
	name   string
}

// Tenant returns the networks of a tenant, or with "", those without one.
func (d *Driver) Tenant(name string) Tenant { return Tenant{d, name} }

// networksLocked yields the tenant's networks with their IDs, except inactive ones, which have no pools.
// The caller holds d.mu while it iterates.
func (t Tenant) networksLocked() iter.Seq2[string, *network] {
	return func(yield func(string, *network) bool) {
		for id, n := range t.driver.networks {
			if n.rec.Tenant == t.name && !n.inactive.Load() && !yield(id, n) {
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
func (d *Driver) scope(n record.Network) string { return tenant.Scope(n.Tenant, d.traits(n).LAN) }

// scopeLocked is [Driver.scope] for a network in the table.
// The caller holds n.mu or d.mu.
func (n *network) scopeLocked() string { return tenant.Scope(n.rec.Tenant, n.traits.LAN) }

// poolsOf returns the IPAM's answers about the pools of a network's tenant.
func (d *Driver) poolsOf(n record.Network) TenantPools {
	if n.Tenant == "" || d.ipam.PoolsOf == nil {
		return TenantPools{Chosen: d.ipam.Chosen, Source: d.ipam.Source}
	}
	return d.ipam.PoolsOf(n.Tenant)
}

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
	if name, known := tenant.FromContext(ctx); known {
		return name, nil
	}
	pools := slices.Concat(req.IPv4Data, req.IPv6Data)
	if d.ipam.TenantOfNewNetwork == nil || len(pools) == 0 {
		return "", nil
	}
	subnets, err := request.Subnets(pools[:1])
	if err != nil || len(subnets) == 0 {
		return "", err
	}
	return d.ipam.TenantOfNewNetwork(ctx, pools[0].AddressSpace, subnets[0].Pool)
}

// TenantPools has the fields of [IPAM] with the same names, for the pools of one tenant.
type TenantPools struct {
	Chosen func(pool netip.Prefix, gateway netip.Addr) (subnet, address, ours bool)
	Source func(pool netip.Prefix) (alone netip.Prefix, space string)
}

// Subnets is [Tenant.Subnets] for the networks without a tenant.
func (d *Driver) Subnets(p netip.Prefix) (ids []string) {
	return d.Tenant("").Subnets(p)
}

// Used is [Tenant.Used] for the networks without a tenant.
func (d *Driver) Used(p netip.Prefix) (by func(netip.Addr) string, ok bool) {
	return d.Tenant("").Used(p)
}

// Auxiliary is [Tenant.Auxiliary] for the networks without a tenant.
func (d *Driver) Auxiliary(p netip.Prefix) map[netip.Addr]bool {
	return d.Tenant("").Auxiliary(p)
}

// Gateways is [Tenant.Gateways] for the networks without a tenant.
func (d *Driver) Gateways(p netip.Prefix) map[netip.Addr]bool {
	return d.Tenant("").Gateways(p)
}

// Holds is [Tenant.Holds] for the networks without a tenant.
func (d *Driver) Holds(ctx context.Context, p netip.Prefix, a netip.Addr) bool {
	return d.Tenant("").Holds(ctx, p, a)
}

// Lost is [Tenant.Lost] for the networks without a tenant.
func (d *Driver) Lost(p netip.Prefix) map[netip.Addr]bool {
	return d.Tenant("").Lost(p)
}

// LinksWith is [Tenant.LinksWith] for the networks without a tenant.
func (d *Driver) LinksWith(p netip.Prefix) (links []string) {
	return d.Tenant("").LinksWith(p)
}

// Elsewhere is [Tenant.Elsewhere] for the networks without a tenant.
func (d *Driver) Elsewhere(p netip.Prefix) func(netip.Addr) (host string, ok bool) {
	return d.Tenant("").Elsewhere(p)
}

// CheckFree is [Tenant.CheckFree] for the networks without a tenant.
func (d *Driver) CheckFree(ctx context.Context, pool netip.Prefix, a netip.Addr) error {
	return d.Tenant("").CheckFree(ctx, pool, a)
}
