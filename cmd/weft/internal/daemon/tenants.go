package daemon

import (
	"context"
	"net/netip"

	"github.com/weftnet/weft/driver"
	"github.com/weftnet/weft/ipam"
)

// networksOf gives the IPAM the driver's networks of one tenant.
func (p *components) networksOf(tenant string) ipam.Networks {
	t := p.driver.Tenant(tenant)
	return ipam.Networks{
		Holders: t.Subnets, Parents: t.LinksWith, CheckFree: t.CheckFree, Used: t.Used,
		Auxiliary: t.Auxiliary, Gateways: t.Gateways, Lost: t.Lost, Holds: t.Holds, Elsewhere: t.Elsewhere,
	}
}

// poolsOf gives the driver the IPAM's pools of one tenant.
func (p *components) poolsOf(tenant string) driver.TenantPools {
	t := p.ipam.Tenant(tenant)
	return driver.TenantPools{Chosen: t.Chosen, Source: t.Source}
}

// tenantOfNewNetwork passes the driver's query on to the IPAM, which is created after the driver.
func (p *components) tenantOfNewNetwork(ctx context.Context, addressSpace string, subnet netip.Prefix) (string, error) {
	return p.ipam.TenantOfNewNetwork(ctx, addressSpace, subnet)
}
