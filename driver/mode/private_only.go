package mode

import (
	"net/netip"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// PrivateOnly returns the objects that keep a container from bypassing its egress gateway through a further network, on
// which it has the endpoint e and the host has the bridge br. others are the container's addresses on other networks,
// from which it may send here too.
func PrivateOnly(n record.Network, e record.Endpoint, br string, others []netip.Addr) (s datapath.State) {
	filter := func(a netip.Addr) {
		s.Elements = append(s.Elements, datapath.Element{Set: datapath.SetPrivateOnly, Link: br, Net: hostPrefix(a)})
	}
	for _, a := range e.Addrs {
		filter(a.Addr())
	}
	for _, a := range others {
		filter(a)
	}
	if n.Has(record.IPv6) && e.MAC != (datapath.MAC{}) {
		filter(interfaceID(linkLocal, e.MAC))
	}
	if n.Options.Egress == record.EgressDriver {
		s.Add(privateOnlyRouting(n, e, br))
	}
	return s
}

// privateOnlyRouting returns the routing rules that keep the internet closed while the firewall is flushed.
func privateOnlyRouting(n record.Network, e record.Endpoint, br string) (s datapath.State) {
	table := record.RoutingTable(e.ID)
	s.TableRoutes = filterRoutes(n, table, datapath.PrivateNets)
	for _, a := range e.Addrs {
		s.Rules = append(s.Rules, datapath.Rule{Link: br, From: a.Addr(), Table: table, FallsThrough: true})
	}
	if a := e.Addr(record.IPv4); a.IsValid() {
		s.Elements = append(s.Elements, datapath.Element{Set: datapath.SetPrivateOnlyAt, Net: hostPrefix(a)})
		s.SourceMarks = len(e.Ports) > 0 || n.Options.Gateway4 != record.GatewayNAT
	}
	return s
}
