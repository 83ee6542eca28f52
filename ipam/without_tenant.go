package ipam

import (
	"context"
	"net/netip"
)

// Expect is [Tenant.Expect] for the pools without a tenant.
func (i *IPAM) Expect(prefix netip.Prefix) {
	i.Tenant("").Expect(prefix)
}

// HasAddress is [Tenant.HasAddress] for the pools without a tenant.
func (i *IPAM) HasAddress(subnet netip.Prefix, a netip.Addr) bool {
	return i.Tenant("").HasAddress(subnet, a)
}

// Chosen is [Tenant.Chosen] for the pools without a tenant.
func (i *IPAM) Chosen(prefix netip.Prefix, gateway netip.Addr) (subnet, address, ours bool) {
	return i.Tenant("").Chosen(prefix, gateway)
}

// Source is [Tenant.Source] for the pools without a tenant.
func (i *IPAM) Source(prefix netip.Prefix) (alone netip.Prefix, space string) {
	return i.Tenant("").Source(prefix)
}

// ForgetPool is [Tenant.ForgetPool] for the pools without a tenant.
func (i *IPAM) ForgetPool(ctx context.Context, prefix netip.Prefix, others []string) (stays bool, err error) {
	return i.Tenant("").ForgetPool(ctx, prefix, others)
}
