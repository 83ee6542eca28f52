package restore

import (
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/engine"
)

// withIPv6Placeholder returns the network with ::/0 for an IPv6 pool that the engine knows as 0.0.0.0/0. The IPAM gives
// that placeholder in both families if a server's subnet overlaps a route of the host. The engine lists IPv6 last.
func (n Network) withIPv6Placeholder() Network {
	isIPv6 := func(s engine.Subnet) bool { return strings.Contains(s.Subnet, ":") }
	last := len(n.IPAM.Config) - 1
	if !n.EnableIPv6 || n.IPAM.Driver != n.Plugin || last < 0 || slices.ContainsFunc(n.IPAM.Config, isIPv6) {
		return n
	}
	hasIPv4 := n.EnableIPv4 == nil || *n.EnableIPv4
	if n.IPAM.Config[last].Subnet != "0.0.0.0/0" || hasIPv4 && last == 0 {
		return n
	}
	n.IPAM.Config = slices.Clone(n.IPAM.Config)
	n.IPAM.Config[last].Subnet = "::/0"
	return n
}
