package driver

import (
	"context"
	"net/netip"
)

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
