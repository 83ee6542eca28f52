package driver

import (
	"slices"

	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/publish"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
)

// A container gets its routes at Join, and weft never enters it to change them. So after a change of its policy or its
// ports, it may have a default route that it should not have, or lack one; see [mode.WithRouteChosen].
//
// Without that route, weft publishes the ports at Join, as with egress_allow. Of two such networks, the first one keeps
// them, unless only the second admits outside clients.

// publishesAtJoinLocked reports whether a joining container has a port of -p or `weft publish` beyond the host's loopback
// addresses.
// The caller holds e.mu.
func (d *Driver) publishesAtJoinLocked(n *network, e *endpoint, sandbox string, portMap publish.Map) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	added := slices.Concat(e.rec.Added, d.addedPortsLocked(sandbox))
	if d.offersSavedPortsLocked(n) {
		added = append(added, d.savedPorts.Ports(e.requester)...)
	}
	return portMap.ReachesBeyondHost(n.rec) || publish.AnyBeyondHost(n.rec, added)
}

func isBeyondHost(p record.PublishedPort) bool { return !p.Host.Addr().IsLoopback() }

// dnsAfterRestartLocked returns what a restart of its container would do to an endpoint's DNS queries, or "" if nothing.
// The caller holds d.mu.
func (d *Driver) dnsAfterRestartLocked(n *network, e *endpoint) string {
	joined := e.holdsLocked() && (e.rec.Sandbox != "" || e.loaded)
	hasPorts := func(o record.Endpoint) bool { return slices.ContainsFunc(o.Ports, isBeyondHost) }
	publishes := e.rec.KeepsRoute || hasPorts(e.rec) || slices.ContainsFunc(d.siblingRecordsLocked(e), hasPorts)
	switch {
	case !joined || e.rec.NoDefaultRoute == mode.WithRouteChosen(n.rec, e.rec, publishes).NoDefaultRoute:
		return ""
	case e.rec.NoDefaultRoute:
		return status.DNSOpens
	default:
		return status.DNSCloses
	}
}

// outsideClientsLocked returns what becomes of the outside clients of an endpoint without a default route, or "" if it has
// none.
// The caller holds d.mu.
func (n *network) outsideClientsLocked(e *endpoint) string {
	switch {
	case !e.rec.NoDefaultRoute || !mode.ServesOutsideClients(n.rec, e.rec, slices.ContainsFunc(e.rec.Ports, isBeyondHost)):
		return ""
	case e.rec.Unmasqueraded:
		return status.ClientsUnanswered
	default:
		return status.ClientsMasqueraded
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
