package mode

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// The routing rules are at 999, or just before the first rule of another program. wg-quick's rules have no priority,
// so the kernel puts them first; repair then moves weft's ahead, and the firewall blocks until then. At priority 0 or
// 1, weft would reverse the order of wg-quick's rules.
//
// The egress gateway gets no routes on the network, and may send from any IP address. A packet that it forwards before
// its own firewall is up has a foreign source, which anti-spoofing drops if its second network is weft's. It forwards
// IPv6 replies only once its link-local address is checked, after two seconds. Without that check, a lost neighbor
// solicitation still costs a second. weft never enters a container, so it cannot shorten either.

// checkVia rejects options that conflict with a container as the egress gateway.
func checkVia(n record.Network) error {
	o := n.Options
	if !o.Via.Set() {
		return nil
	}
	const bridge, notByHost = "com.docker.network.bridge.", "nothing leaves through this host"
	for _, c := range []struct {
		given     bool
		what, why string
	}{
		{o.Bridge != "", "bridge=" + o.Bridge, "traffic on an existing bridge bypasses this host"},
		{len(o.EgressAllow) > 0, "egress_allow", "that connects from this host"},
		{o.DNS, o.DNSOption(), "this host would resolve names past the container"},
		{o.Discovery.On(), "discovery", "this host would relay to the LAN past the container"},
		{!o.Policy.Zero(), "a policy", "its rules cannot tell the container from the traffic that it forwards"},
		{!o.ICC, bridge + "enable_icc=false", "the container must reach the others"},
		{slices.Contains(o.Groups, o.Via.Group), "the network's option group=" + o.Via.Group, "every container would be the egress gateway"},
		{!o.Masquerade, bridge + "enable_ip_masquerade=false", notByHost},
		{o.Host4.IsValid() || o.Host6.IsValid(), "com.docker.network.host_ipv4 and host_ipv6", notByHost},
		{o.Gateway4 != record.GatewayNAT || o.Gateway6 != record.GatewayNAT, "gateway modes other than nat", notByHost},
		{len(o.Trusted) > 0, bridge + "trusted_host_interfaces", notByHost},
		{o.Reply == record.ReplySame, "reply", notByHost},
		{o.InhibitIPv4, bridge + "inhibit_ipv4", "containers send to the gateway's address"},
		{slices.ContainsFunc(n.Subnets, func(s record.Subnet) bool { return s.Router() != s.Gateway.Addr() }),
			"--aux-address DefaultGatewayIPv4 and DefaultGatewayIPv6", "traffic would bypass this host"},
		{slices.ContainsFunc(o.Routes, func(r record.Route) bool { return r.Destination.Bits() == 0 }),
			"a default route in routes", "Docker would resolve names past the container"},
	} {
		if c.given {
			return fmt.Errorf("option egress=%s: conflicts with %s, because %s; remove one of the two", o.Via, c.what, c.why)
		}
	}
	return nil
}

// viaNetwork returns the objects that block a network's outgoing traffic until its egress gateway adds a route.
//
// The routing table has no route to the network's own subnet. With such a route, the host would regard the sender as a
// neighbor of the next hop and send it ICMP redirects, which outlast the gateway container.
func viaNetwork(n record.Network, br string) datapath.State {
	table := record.RoutingTable(n.ID)
	s := datapath.State{Rules: []datapath.Rule{{Link: br, Table: table}}, Elements: []datapath.Element{{Set: datapath.SetDiverted, Link: br}}}
	for _, f := range record.Families {
		if n.Has(f) {
			s.TableRoutes = append(s.TableRoutes, datapath.TableRoute{Table: table, To: f.All()})
		}
	}
	for _, sub := range n.Subnets {
		s.Elements = append(s.Elements,
			datapath.Element{Set: datapath.SetDivertedNet, Net: sub.Pool}, datapath.Element{Set: datapath.SetHairpin, Net: sub.Pool, Link: br})
	}
	return s
}

// viaEndpoint returns the objects that an endpoint adds on a network with an egress gateway. The gateway's neighbor
// entry makes the route work at once, even if another container had the address before.
func viaEndpoint(n record.Network, e record.Endpoint, br string) datapath.State {
	s := datapath.State{SourceMarks: publishesIPv4Port(e)}
	if !e.EgressGateway {
		s.Elements = []datapath.Element{{Set: datapath.SetDivertedPorts, Link: record.HostEnd(e.ID)}}
		return s
	}
	for _, a := range e.Addrs {
		defaultRoute := datapath.TableRoute{Table: record.RoutingTable(n.ID), To: record.FamilyOf(a.Addr()).All(), Link: br, Via: a.Addr()}
		s.TableRoutes = append(s.TableRoutes, defaultRoute)
		s.Neighbors = append(s.Neighbors, datapath.Neighbor{Link: br, Addr: a.Addr(), MAC: e.MAC})
	}
	return s
}

// allowedSources returns the source addresses that an endpoint may use besides its own. An egress gateway may use any,
// because it forwards replies from anywhere.
func allowedSources(e record.Endpoint) []netip.Prefix {
	if e.EgressGateway {
		return []netip.Prefix{record.IPv4.All(), record.IPv6.All()}
	}
	return e.Sender.Addrs
}

func publishesIPv4Port(e record.Endpoint) bool {
	return slices.ContainsFunc(e.Ports, func(p record.PublishedPort) bool { return p.Host.Addr().Is4() })
}
