package doctor

import (
	"net/netip"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/slaac"
)

// checkMissingIPv6Leases finds containers that have started with a placeholder instead of a DHCPv6 lease.
func checkMissingIPv6Leases(f Facts) (list []health.Finding) {
	if f.Engine == nil {
		return nil
	}
	for _, c := range f.Engine.Containers {
		for _, e := range c.Endpoints {
			if !slaac.IsPlaceholder(e.IPv6) || f.inPool(e) {
				continue
			}
			finding := health.IPv6LeaseMissing.Of("container "+c.Name, "on network %s", e.NetworkName).About(c.ID)
			restart := f.restartAdvice(c.Name).Text("when the DHCPv6 server is back: ")
			n, _ := f.weftNetwork(e.Network)
			list = append(list, finding.Doing("%s; if the LAN has a new prefix, move the containers to a new network that follows it: %s",
				restart, f.replacementCommand(n, "--ipv6")))
		}
	}
	return list
}

// inPool reports whether an endpoint's IPv6 address is in a subnet of its network. A network that is not weft's passes.
func (f Facts) inPool(e engine.Endpoint) bool {
	n, ok := f.weftNetwork(e.Network)
	return !ok || slices.ContainsFunc(n.IPAM.Config, func(s engine.Subnet) bool {
		subnet, err := netip.ParsePrefix(s.Subnet)
		return err == nil && subnet.Contains(e.IPv6)
	})
}
