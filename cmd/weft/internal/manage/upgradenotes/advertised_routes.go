package upgradenotes

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/weftnet/weft/driver/record"
)

// findClosedLANNetworksWithIPv6 names the LAN networks without egress whose containers accept a router's advertisements.
func findClosedLANNetworksWithIPv6(f Facts) (notes []string) {
	for _, n := range f.Networks {
		link := cmp.Or(n.Options["parent"], n.Options["bridge"])
		isLayer3 := strings.HasPrefix(n.Options["ipvlan_mode"], "l3")
		if link == "" || isLayer3 || !n.EnableIPv6 || f.pluginNetwork(n.ID).Egress != record.EgressNone {
			continue
		}
		notes = append(notes, fmt.Sprintf("%s has no egress, but an IPv6 router on %s can give its containers a default route. "+
			"It keeps running, but is refused when you create it again, if this host uses such a router. "+
			"Remove --ipv6 (Compose: `enable_ipv6`) and its IPv6 subnet.", subject(n), link))
	}
	return notes
}
