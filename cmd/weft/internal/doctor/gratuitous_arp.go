package doctor

import "github.com/weftnet/weft/cmd/weft/internal/report/health"

// checkGratuitousARP finds networks of Docker's bridge or macvlan with IPv4 addresses from weft. Since version 28, these
// drivers choose a MAC address at each start, and the engine's gratuitous ARP has 0.0.0.0 for the address of a plugin.
//
// Upstream: Docker 28.5.2, 29.6.0: daemon/libnetwork/internal/l2disco/unsol_arp_linux.go, NewUnsolARP.
func checkGratuitousARP(f Facts) (list []health.Finding) {
	if f.Engine == nil || f.Engine.MajorVersion() < 28 {
		return nil
	}
	for _, n := range f.Engine.Networks {
		changesMAC := n.Driver == "bridge" || n.Driver == "macvlan"
		hasIPv4 := n.EnableIPv4 == nil || *n.EnableIPv4
		if !changesMAC || !hasIPv4 || !f.isWeft(n.IPAM.Driver) {
			continue
		}
		finding := health.ARPUnannounced.Of("network "+n.Name, "%s", n.Driver).About(n.ID)
		list = append(list, finding.Doing("create the network again with -d %s -o mode=%s, or give each container a --mac-address", n.IPAM.Driver, n.Driver))
	}
	return list
}
