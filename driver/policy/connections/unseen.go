package connections

import (
	"slices"

	"github.com/weftnet/weft/driver/record"
)

// UnseenElsewhere is the item of [Unseen] that the lists of the other hosts make up for.
const UnseenElsewhere = "connections in which no container of this host takes part"

// neverSeen has the items of [Unseen] that all networks have.
var neverSeen = []string{"connections that have carried no packet since then", "broadcasts and multicasts"}

// Unseen describes the traffic of a network that the firewall does not record.
func Unseen(n record.Network) []string {
	list := slices.Clone(neverSeen)
	if n.VNI != 0 || n.Mode == record.ModeRouted {
		list = append(list, UnseenElsewhere)
	}
	if n.Options.Egress == record.EgressEngine && !n.Internal {
		list = append(list, "published ports and traffic to the outside, because the network has egress=engine")
	}
	if n.Options.Bridge != "" && n.Has(record.IPv6) {
		list = append(list, "traffic between this host and the IPv6 addresses that containers derive from the router")
	}
	if len(n.Options.EgressAllow) > 0 {
		list = append(list, "connections to the names of egress_allow, and those that it refuses: see `weft status refused`")
	}
	return list
}
