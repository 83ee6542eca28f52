package matrix

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/driver/record"
)

// Of returns a network with its local containers, and with this host if it has an address on the network.
func Of(n record.Network, here []record.Endpoint) Network {
	v := Network{ID: n.ID, VNI: n.VNI, Policy: n.Options.Policy.String(), EgressAllow: n.Options.EgressAllow.String(), Members: []Member{}}
	v.Tenant = n.Tenant
	v.LocalGroups = n.Mode == record.ModeRouted
	v.RoutedSubnets = n.RoutedSubnets()
	if n.Options.Via.Set() {
		v.EgressGateway = n.Options.Via.String()
	}
	v.EngineEgress = n.Options.Egress == record.EgressEngine && !n.Internal
	v.PolicyName = n.Options.PolicyName
	if n.PolicyByCommand() {
		v.Set = time.Unix(0, int64(n.PolicySet)).UTC()
	}
	for _, e := range here {
		v.Members = append(v.Members, Member{Endpoint: e.ID, Groups: e.Groups, Addrs: addrsOf(e.Addrs)})
	}
	if n.Host.ID != "" {
		v.Members = append(v.Members, Member{IsHost: true, Addrs: addrsOf(n.Host.Addrs)})
	}
	slices.SortFunc(v.Members, func(a, b Member) int { return strings.Compare(a.Endpoint, b.Endpoint) })
	return v
}

func addrsOf(list []netip.Prefix) []netip.Addr {
	out := make([]netip.Addr, len(list))
	for i, p := range list {
		out[i] = p.Addr()
	}
	return out
}
