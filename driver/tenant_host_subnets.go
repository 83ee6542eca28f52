package driver

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"

	"github.com/weftnet/weft/driver/record"
)

// engineBridgeName matches the names that Docker gives to its bridges.
var engineBridgeName = regexp.MustCompile(`^(` + engineBridge + `|` + gatewayBridge + `|br-[0-9a-f]{12})$`)

// checkTenantSubnets rejects a tenant on a Linux bridge if firewall rules that match by address alone would confuse its
// containers with the devices on another link. Docker has such rules for its containers, which see bridged frames once
// br_netfilter is loaded. weft has them for a policy on an existing bridge, where the host may get an address at any time.
func (d *Driver) checkTenantSubnets(ctx context.Context, n record.Network) error {
	if n.Tenant == "" || d.traits(n).Parent || n.Options.OVS() != "" {
		return nil
	}
	links, err := d.host.Addressed(ctx)
	if err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(links)) {
		for _, s := range n.Subnets {
			switch {
			case name == n.Options.Bridge || !slices.ContainsFunc(links[name], s.Pool.Overlaps):
			case engineBridgeName.MatchString(name):
				return fmt.Errorf("subnet %s overlaps with %s, and Docker's firewall would drop the tenant's packets; choose another --subnet", s.Pool, name)
			case n.Options.Bridge != "" && !n.Options.Policy.Zero():
				return fmt.Errorf("subnet %s overlaps with %s, whose devices a policy on bridge=%s would cut off from this host; "+
					"choose another --subnet, or remove bridge= or the policy", s.Pool, name, n.Options.Bridge)
			}
		}
	}
	return nil
}
