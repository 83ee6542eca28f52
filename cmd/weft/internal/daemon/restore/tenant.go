package restore

import "github.com/weftnet/weft/ipam/options"

// tenant returns the network's tenant, or "". Other IPAM drivers may have an option with the same name.
func (n Network) tenant() string {
	if n.IPAM.Driver != n.Plugin {
		return ""
	}
	return options.TenantIn(n.IPAM.Options)
}
