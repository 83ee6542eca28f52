package mode

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// checkEgressAllow rejects egress_allow if the containers' traffic does not leave through the host, or if the host has
// no gateway address on which to serve them.
func checkEgressAllow(n record.Network) error {
	switch {
	case len(n.Options.EgressAllow) == 0:
		return nil
	case n.Internal:
		return errors.New("option egress_allow: has no effect with --internal, which allows no egress; remove one of the two")
	case n.Options.Bridge != "":
		return fmt.Errorf("option egress_allow: traffic on the existing bridge %s bypasses this host; remove bridge=%[1]s", n.Options.Bridge)
	case n.Options.Egress != record.EgressDriver:
		return fmt.Errorf("option egress_allow: has no effect with egress=%s; use egress=driver", n.Options.Egress)
	case n.Options.Policy.LimitsEgress():
		return errors.New("option egress_allow: conflicts with other limits on egress; " +
			"remove egress_policy, and the allow and deny rules for destinations outside the network")
	case slices.ContainsFunc(n.Subnets, func(s record.Subnet) bool { return s.Router() != s.Gateway.Addr() }):
		return errors.New("option egress_allow: traffic would bypass this host through the router " +
			"that --aux-address DefaultGatewayIPv4 or DefaultGatewayIPv6 names; remove one of the two")
	case len(gateways(n)) < len(n.Subnets):
		return errors.New("option egress_allow: the host answers containers at the gateway's address, and a subnet has none; " +
			"add --gateway, or remove com.docker.network.bridge.inhibit_ipv4")
	}
	return nil
}

// onLinkPrefixes are the destinations, besides the network's subnets, that packets reach without leaving the network.
var onLinkPrefixes = []netip.Prefix{
	netip.MustParsePrefix("224.0.0.0/24"), netip.MustParsePrefix("255.255.255.255/32"), netip.MustParsePrefix("fe80::/10"), netip.MustParsePrefix("ff02::/16"),
}

// egressAllowNetwork returns the objects of a network with egress_allow. The routing rule keeps the network closed while
// the firewall is flushed. Clients pass reverse path filtering only with src_valid_mark, which can break TPROXY. So the
// network asks for it only if clients come without a port of a local container.
func egressAllowNetwork(n record.Network, br string) datapath.State {
	if len(n.Options.EgressAllow) == 0 {
		return datapath.State{}
	}
	table := record.RoutingTable(n.ID)
	alwaysHasClients := n.Options.Gateway4 != record.GatewayNAT || n.Options.Publish == record.PublishAll
	return datapath.State{
		Elements:    egressAllowElements(n, br),
		Rules:       []datapath.Rule{{Link: br, Table: table, FallsThrough: true}},
		TableRoutes: filterRoutes(n, table, n.Options.EgressAllow.Nets()),
		SourceMarks: n.Has(record.IPv4) && alwaysHasClients,
	}
}

// egressAllowElements returns the nftables set elements for a network with egress_allow.
func egressAllowElements(n record.Network, br string) []datapath.Element {
	list := []datapath.Element{{Set: datapath.SetConfined, Link: br}}
	var direct netipx.IPSetBuilder // the builder merges subnets, because the firewall's set accepts no overlaps
	for _, s := range n.Subnets {
		direct.AddPrefix(s.Pool.Masked())
		list = append(list, datapath.Element{Set: datapath.SetConfinedNet, Net: s.Pool})
		list = append(list, datapath.Element{Set: datapath.SetConfinedAt, Link: br, Net: record.FamilyOf(s.Pool.Addr()).All(), To: s.Gateway.Addr()})
	}
	for _, p := range onLinkPrefixes {
		direct.AddPrefix(p)
	}
	for _, p := range n.Options.EgressAllow.Nets() {
		direct.AddPrefix(p)
		if p.IsSingleIP() {
			list = append(list, datapath.Element{Set: datapath.SetReachHost, Link: br, Net: p})
		}
	}
	set, _ := direct.IPSet() // IPSet fails only for invalid prefixes
	for _, p := range set.Prefixes() {
		list = append(list, datapath.Element{Set: datapath.SetReach, Link: br, Net: p})
	}
	return list
}

// Unrouted returns the private subnets that get no route in containers without a default route. The engine refuses to
// connect a container to another network if a route already leads to that network's subnet. The list is empty for a
// family without NAT, because replies to clients on a LAN need these routes.
//
// Upstream: Docker 29.6.0: daemon/libnetwork/osl/interface_linux.go, checkRouteConflict.
func Unrouted(n record.Network) (list []netip.Prefix) {
	for _, p := range datapath.PrivateNets {
		if n.Options.NoDefaultRoute() && n.Options.Gateway(record.FamilyOf(p.Addr())) == record.GatewayNAT {
			list = append(list, p)
		}
	}
	return list
}

// egressAllowRoutes returns the routes that a container gets instead of a default route, with egress_allow or an egress
// gateway. The engine queries the host's DNS servers (before version 28, mainly those on loopback) from the host's
// namespace, bypassing the network. From version 26 on, it does so only for containers with a default route. It queries
// servers that the user set for a container from the container's namespace.
//
// Upstream: Docker 26.1.5, 29.6.0: daemon/libnetwork/resolver.go, forwardExtDNS.
func egressAllowRoutes(n record.Network, gateways []netip.Addr) (routes []record.Route) {
	for _, g := range gateways {
		f := record.FamilyOf(g)
		var to netipx.IPSetBuilder
		to.AddPrefix(f.All())
		for _, p := range Unrouted(n) {
			to.RemovePrefix(p)
		}
		for _, e := range n.Options.EgressAllow {
			if e.Net.IsValid() {
				to.AddPrefix(e.Net)
			}
		}
		for _, s := range n.Subnets {
			to.RemovePrefix(s.Pool.Masked())
		}
		set, _ := to.IPSet() // IPSet fails only for invalid prefixes
		for _, p := range set.Prefixes() {
			own := func(r record.Route) bool { return r.Destination == p }
			if record.FamilyOf(p.Addr()) == f && !slices.ContainsFunc(n.Options.Routes, own) {
				routes = append(routes, record.Route{Destination: p, NextHop: g})
			}
		}
	}
	return routes
}
