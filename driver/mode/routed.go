package mode

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// defaultRouteTable is the default of the option route_table.
const defaultRouteTable = 77

// Routed is the Backend of -o mode=routed: a bridge without NAT whose subnet is on other hosts too. Each container has
// a route in a table that the host's routing daemon announces. The zero value is ready to use.
//
// The host has no route to the whole subnet. It finds its own containers in the network's own table, which comes before
// main and which the routing daemon does not see. It reaches all other containers through its ordinary routes.
type Routed struct{ bridge Bridge }

// Traits implements Backend.
func (r Routed) Traits(n record.Network) Traits { return r.bridge.Traits(n) }

// Validate implements Backend.
func (r Routed) Validate(n *record.Network) error {
	o := &n.Options
	const byGateway = "containers send everything to this host"
	for _, c := range []struct {
		given     bool
		what, why string
	}{
		{n.Internal, "--internal", "containers reach each other through the site's routers"},
		{!hasEgress(*n), "egress=" + string(o.Egress), byGateway},
		{len(o.Routes) > 0, "routes", byGateway},
		{slices.ContainsFunc(n.Subnets, func(s record.Subnet) bool { return s.Router() != s.Gateway.Addr() }),
			"--aux-address DefaultGatewayIPv4 and DefaultGatewayIPv6", byGateway},
	} {
		if c.given {
			return fmt.Errorf("option mode=routed: conflicts with %s, because %s; remove one of the two", c.what, c.why)
		}
	}
	for _, s := range n.Subnets {
		if s.Pool.Addr().BitLen()-s.Pool.Bits() < 2 || !s.Gateway.IsValid() {
			return fmt.Errorf("subnet %s: mode routed needs a gateway and at least four addresses; choose a larger --subnet", s.Pool)
		}
	}
	o.Gateway4, o.Gateway6, o.Masquerade = record.GatewayRouted, record.GatewayRouted, false
	o.RouteTable, o.RouteWhen = cmp.Or(o.RouteTable, defaultRouteTable), cmp.Or(o.RouteWhen, record.RouteRunning)
	return r.bridge.Validate(n)
}

// Network implements Backend.
func (r Routed) Network(n record.Network) datapath.State {
	s := r.bridge.Network(n)
	br := &s.Bridges[0]
	for i, a := range br.Addrs {
		br.Addrs[i] = hostPrefix(a.Addr())
	}
	s.Rules = []datapath.Rule{{Table: record.RoutingTable(n.ID)}, {Link: br.Name, Table: n.Options.RouteTable, Idle: true}}
	for _, sub := range n.Subnets {
		s.Elements = append(s.Elements,
			datapath.Element{Set: datapath.SetRoutedNets, Net: sub.Pool, Link: br.Name},
			datapath.Element{Set: datapath.SetRoutedSubnets, Net: sub.Pool})
	}
	return s
}

// Endpoint implements Backend.
func (r Routed) Endpoint(n record.Network, e record.Endpoint) datapath.State {
	s := r.bridge.Endpoint(n, e)
	for _, a := range e.Addrs {
		add := func(table, metric uint32) {
			s.TableRoutes = append(s.TableRoutes, datapath.TableRoute{Table: table, To: hostPrefix(a.Addr()), Link: r.bridge.link(n), Metric: metric})
		}
		add(record.RoutingTable(n.ID), 0)
		if e.Announcement(n.Options) != record.Announced {
			continue
		}
		add(n.Options.RouteTable, 0)
		// Add the route to the main table too, for FRR, which selects such routes by their metric. FRR imports other
		// tables for IPv4 only, and in those tables misses the route of a bridge's first container, which is added
		// before the bridge has a carrier.
		add(datapath.MainTable, n.Options.RouteTable)
	}
	return s
}

// Attach implements Backend. The engine gives the container an on-link route to its whole subnet. Routes to the
// subnet's two halves override that route. The gateway then needs a host route, because the engine accepts only an
// on-link gateway.
//
// Upstream: Docker 29.6.0: daemon/libnetwork/osl/route_linux.go, programGateway.
func (r Routed) Attach(n record.Network, e record.Endpoint) Attachment {
	at := r.bridge.Attach(n, e)
	for _, gateway := range at.Gateways {
		s, _ := n.Subnet(gateway)
		bits, upper := s.Pool.Bits(), s.Pool.Addr().AsSlice()
		upper[bits/8] |= 0x80 >> (bits % 8)
		middle, _ := netip.AddrFromSlice(upper)
		at.Routes = append(at.Routes, record.Route{Destination: hostPrefix(gateway)},
			record.Route{Destination: netip.PrefixFrom(s.Pool.Addr(), bits+1), NextHop: gateway},
			record.Route{Destination: netip.PrefixFrom(middle, bits+1), NextHop: gateway})
	}
	return at
}
