package mode

import (
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// The engine sends the DNS queries of a container with a default route from the host's namespace, past any policy. So
// under a policy that lets nothing leave, a container gets no default route, as on an internal network. It gets no other
// routes in its place: they would take the traffic of a second network's default route.
//
// Upstream: Docker 28.5.2: libnetwork/sandbox.go, hasExternalAccess.

// PolicyOmitsDefaultRoute reports whether a container that joins now gets no default route because of the policy.
func PolicyOmitsDefaultRoute(n record.Network) bool {
	return n.Options.Egress == record.EgressDriver && n.Options.Policy.LetsNothingLeave()
}

// WithoutDefaultRoute returns the Attachment without gateways and default routes.
func (at Attachment) WithoutDefaultRoute() Attachment {
	at.Gateways, at.NoGateway = nil, true
	at.Routes = slices.DeleteFunc(slices.Clone(at.Routes), isDefaultRoute)
	return at
}

func isDefaultRoute(r record.Route) bool { return r.Destination.Bits() == 0 }

// noDefaultRouteElements returns the elements by which the host masquerades the clients to which a container has no
// route. On an existing bridge, it masquerades the clients of published ports anyway, and sees no others.
func noDefaultRouteElements(n record.Network, e record.Endpoint) (list []datapath.Element) {
	if !e.NoDefaultRoute || n.Options.Bridge != "" {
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

// HadNoDefaultRoute reports whether the kernel has the elements of a container without a default route for an endpoint.
func HadNoDefaultRoute(e record.Endpoint, have datapath.State) bool {
	return slices.ContainsFunc(e.Addrs, func(a netip.Prefix) bool {
		return slices.Contains(have.Elements, datapath.Element{Set: datapath.SetNoDefaultRoute, Net: hostPrefix(a.Addr())})
	})
}
