package mode

import (
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// The engine sends the DNS queries of a container with a default route from the host's namespace, past any policy. So if
// a policy closes those queries, the container gets no default route, as on an internal network. It gets no other routes
// in its place: they would take the traffic of a second network's default route.
//
// A container that serves outside clients keeps the route. The host could masquerade the clients instead, but the
// container's own allow lists would then take them all for its gateway. Such a container closes its queries with --dns.
//
// Upstream: Docker 28.5.2: libnetwork/sandbox.go, hasExternalAccess.

// WithRouteChosen returns the record of an endpoint that joins now. publishes is set if its container has a port beyond
// the host's loopback addresses.
func WithRouteChosen(n record.Network, e record.Endpoint, publishes bool) record.Endpoint {
	closesDNS := n.Options.Egress == record.EgressDriver && n.Options.Policy.ClosesDNS(e.Groups)
	e.KeepsRoute = closesDNS && ServesOutsideClients(n, e, publishes)
	e.NoDefaultRoute = closesDNS && !e.KeepsRoute
	e.Unmasqueraded = e.NoDefaultRoute
	return e
}

// ServesOutsideClients reports whether outside clients have a path to a container, and the policy may admit them. On an
// existing bridge, they need no route: the host masquerades the clients of published ports there anyway.
func ServesOutsideClients(n record.Network, e record.Endpoint, publishes bool) bool {
	isUnprotected := func(a netip.Prefix) bool {
		return n.Options.Gateway(record.FamilyOf(a.Addr())) == record.GatewayUnprotected
	}
	hasPath := publishes || slices.ContainsFunc(e.Addrs, isUnprotected)
	return hasPath && n.Options.Bridge == "" && n.Options.Policy.MayAdmitOutside(e.Groups)
}

// WithoutDefaultRoute returns the Attachment without gateways and default routes.
func (at Attachment) WithoutDefaultRoute() Attachment {
	at.Gateways, at.NoGateway = nil, true
	at.Routes = slices.DeleteFunc(slices.Clone(at.Routes), isDefaultRoute)
	return at
}

func isDefaultRoute(r record.Route) bool { return r.Destination.Bits() == 0 }

// noDefaultRouteElements returns the elements by which the host masquerades the clients of a container that has started
// without a default route under 1.4.0.
func noDefaultRouteElements(n record.Network, e record.Endpoint) (list []datapath.Element) {
	if !e.NoDefaultRoute || e.Unmasqueraded || n.Options.Bridge != "" {
		return nil
	}
	for _, a := range e.Addrs {
		list = append(list, datapath.Element{Set: datapath.SetNoDefaultRoute, Net: hostPrefix(a.Addr())})
	}
	for _, p := range routedWithoutDefault(n) {
		if a := e.Addr(record.FamilyOf(p.Addr())); a.IsValid() {
			list = append(list, datapath.Element{Set: datapath.SetHasRoute, Net: p, To: a})
		}
	}
	return list
}

// routedWithoutDefault returns the destinations that containers reach without a default route.
func routedWithoutDefault(n record.Network) (list []netip.Prefix) {
	for _, s := range n.Subnets {
		list = append(list, s.Pool.Masked())
	}
	for _, r := range n.Options.Routes {
		if !isDefaultRoute(r) {
			list = append(list, r.Destination.Masked())
		}
	}
	return Widest(list)
}

// MasqueradesClients reports whether the kernel has those elements for an endpoint.
func MasqueradesClients(e record.Endpoint, have datapath.State) bool {
	return slices.ContainsFunc(e.Addrs, func(a netip.Prefix) bool {
		return slices.Contains(have.Elements, datapath.Element{Set: datapath.SetNoDefaultRoute, Net: hostPrefix(a.Addr())})
	})
}
