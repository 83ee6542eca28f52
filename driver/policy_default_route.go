package driver

import (
	"slices"

	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/status"
)

// A container gets its routes at Join, and weft never enters it to change them. So after a change of policy, it may have
// a default route that it should not have, or lack one; see [mode.PolicyOmitsDefaultRoute].

// Only the whole network loses its route: `deny db -> any` keeps db's DNS, and so do rules that close everything
// only by listing subnets or ports.
//
// The container gets no routes in place of the default. Routes to all public addresses, as with egress_allow, would
// take the traffic of a second network. Docker also refuses the same route twice, so a container could not join two
// such networks.
//
// The host masquerades the clients to which the container has no route, also in routed modes. The policy has seen their
// real addresses by then.
//
// weft publishes the ports at Join, as with egress_allow. Of two such networks, the first one keeps them, unless only
// the second admits outside clients.

// dnsAfterRestartLocked returns what a restart of its container would do to an endpoint's DNS queries, or "" if nothing.
// The caller holds d.mu.
func dnsAfterRestartLocked(n *network, e *endpoint) string {
	joined := e.holdsLocked() && (e.rec.Sandbox != "" || e.loaded)
	switch {
	case !joined || e.rec.NoDefaultRoute == mode.PolicyOmitsDefaultRoute(n.rec):
		return ""
	case e.rec.NoDefaultRoute:
		return status.DNSOpens
	default:
		return status.DNSCloses
	}
}

// lacksDefaultRoute reports whether an endpoint exists, and has given its container no default route. No lock is held.
func (d *Driver) lacksDefaultRoute(networkID, endpointID string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.networks[networkID]
	return n != nil && n.endpoints[endpointID] != nil && n.rec.GaveNoDefaultRoute(n.endpoints[endpointID].rec)
}

// servesPortsBetter reports whether an endpoint without a default route should take its container's ports from another
// such endpoint, whose policy admits nobody to them. The engine joins networks in any order. No lock is held.
func (d *Driver) servesPortsBetter(n *network, endpointID string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	e := n.endpoints[endpointID]
	if e == nil || !e.rec.NoDefaultRoute || !n.rec.Options.Policy.MayAdmitOutside(e.rec.Groups) {
		return false
	}
	return slices.ContainsFunc(d.siblings[e.sandbox], func(o *endpoint) bool {
		other := d.networks[o.rec.Network]
		return other != nil && o.rec.NoDefaultRoute && len(givenSockets(o.rec)) > 0 && !other.rec.Options.Policy.MayAdmitOutside(o.rec.Groups)
	})
}
