package mode

import (
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// filterRoutes returns a routing table that leaves the network's own subnets and the allowed prefixes to the host's
// routing, and makes all other destinations unreachable. Unlike the firewall, it survives `nft flush ruleset`.
//
// The unreachable route of a family comes last, so that allowed traffic goes on while the table is filled.
func filterRoutes(n record.Network, table uint32, allowed []netip.Prefix) (routes []datapath.TableRoute) {
	var open netipx.IPSetBuilder
	for _, s := range n.Subnets {
		open.AddPrefix(s.Pool.Masked())
	}
	for _, p := range allowed {
		open.AddPrefix(p)
	}
	set, _ := open.IPSet() // IPSet fails only for invalid prefixes
	prefixes := set.Prefixes()
	for _, f := range record.Families {
		if !n.Has(f) || slices.Contains(prefixes, f.All()) {
			continue
		}
		for _, p := range prefixes {
			if f.Of(p.Addr()) {
				routes = append(routes, datapath.TableRoute{Table: table, To: p, Throw: true})
			}
		}
		routes = append(routes, datapath.TableRoute{Table: table, To: f.All()})
	}
	return routes
}
