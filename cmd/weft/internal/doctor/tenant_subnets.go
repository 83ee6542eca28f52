package doctor

import (
	"net/netip"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/terminal"
)

// checkTenantSubnets finds tenants on Linux bridges whose containers the firewall confuses with others. The driver
// refuses such a network, but the other subnet may come later.
func checkTenantSubnets(f Facts) (list []health.Finding) {
	for _, p := range f.Plugins {
		for _, n := range p.Networks {
			bridge := slices.IndexFunc(f.Host.Links, func(l link) bool { return l.Name == n.Link && l.Kind == "bridge" })
			if n.Tenant() == "" || bridge < 0 || n.Mode == "macvlan" || n.Mode == "ipvlan" {
				continue
			}
			for _, s := range n.Subnets {
				if other := f.confusedWith(n, f.Host.Links[bridge], s.Pool); other != "" {
					list = append(list, health.SubnetOverlaps.Of("network "+terminal.Short(n.ID), "%s overlaps %s", s.Pool, other).About(n.ID))
				}
			}
		}
	}
	return list
}

// confusedWith names what shares firewall rules with a tenant's subnet, or returns "".
func (f Facts) confusedWith(n status.Network, bridge link, subnet netip.Prefix) string {
	for _, l := range f.Host.Links {
		switch {
		case l.Name == bridge.Name || !slices.ContainsFunc(l.Addrs, subnet.Overlaps):
		case f.Host.BridgeFilter && f.isDockerBridge(l.Name):
			return l.Name + ", and Docker's firewall drops packets to the addresses of its containers there"
		case !bridge.Ours && n.Options["policy"] != "":
			return l.Name + ", and the policy also applies to devices there that have a container's address"
		}
	}
	return ""
}

// isDockerBridge reports whether a link belongs to a network of Docker's bridge driver.
func (f Facts) isDockerBridge(name string) bool {
	return f.Engine != nil && slices.ContainsFunc(f.Engine.Networks, func(n engine.Network) bool {
		return n.Driver == "bridge" && (name == n.Options["com.docker.network.bridge.name"] || name == "br-"+terminal.Short(n.ID))
	})
}
