package driver

import (
	"context"
	"fmt"
	"slices"

	"github.com/weftnet/weft/driver/record"
)

// A container behind an egress gateway may have further networks, such as that of a reverse proxy. It could bypass the
// gateway there in two ways:
//
//   - It sends packets through that network. So its endpoint there reaches only private addresses. On a bridge of
//     Docker's, the kernel layer sees to that.
//   - That network gives it a default route, and it has no --dns. The engine then resolves its names from the host's
//     namespace, where no rule can tell whose queries they are. The engine joins networks in any order, so that route may
//     be given before weft learns of the gateway. Such a container is therefore refused, in either order.
//
// Upstream: Docker 28.5.2, 29.6.0: daemon/libnetwork/sandbox.go, hasExternalAccess.

// ownDNSPrefix and a network's ID are the key that marks a network with an egress gateway which refuses such containers.
// A new network gets the mark, and an update keeps it. Other networks have none, because their containers must keep
// starting; `weft doctor` reports them.
const ownDNSPrefix = "owndns/"

// isBehindGatewayLocked reports whether a container is behind the egress gateway of one of its networks.
// The caller holds d.mu.
func (d *Driver) isBehindGatewayLocked(sandbox string) bool {
	return slices.ContainsFunc(d.siblings[sandbox], func(e *endpoint) bool {
		n := d.networks[e.rec.Network]
		return n != nil && n.rec.Options.Via.Set() && !e.rec.EgressGateway && !e.deleting
	})
}

// isPrivateOnlyLocked reports whether an endpoint is limited to private addresses. That takes a bridge whose traffic
// passes through the host.
// The caller holds d.mu.
func (d *Driver) isPrivateOnlyLocked(n *network, e *endpoint) bool {
	return !n.rec.Options.Via.Set() && !n.traits.BypassesHost() && d.isBehindGatewayLocked(e.sandbox)
}

// updateSiblingsAtJoin is updateSiblings, but fails if a container might start without the limits that one of its
// networks sets for the others. No lock is held.
func (d *Driver) updateSiblingsAtJoin(ctx context.Context, sandbox string) error {
	d.mu.Lock()
	hasLimits := d.isBehindGatewayLocked(sandbox) || d.hasPortRulesLocked(sandbox)
	d.mu.Unlock()
	if hasLimits {
		return d.tryUpdateSiblings(ctx, sandbox)
	}
	d.updateSiblings(ctx, sandbox)
	return nil
}

// requireOwnDNSLocked marks a network, if it has an egress gateway.
// The caller holds d.change.
func (d *Driver) requireOwnDNSLocked(ctx context.Context, n *network) error {
	if n.deleting || !n.rec.Options.Via.Set() {
		return nil
	}
	if err := d.nets.Set(ctx, ownDNSPrefix+n.id, []byte("true")); err != nil {
		return err
	}
	n.requiresOwnDNS.Store(true)
	return nil
}

// requireOwnDNS marks the successor of a marked network. No lock is held.
func (d *Driver) requireOwnDNS(ctx context.Context, n *network) error {
	d.change.Lock()
	defer d.change.Unlock()
	return d.requireOwnDNSLocked(ctx, n)
}

// checkHostDNSLocked rejects a Join after which the engine would resolve a container's names past its egress gateway.
// omitsRoute is set if the network's policy gives the container no default route.
// The caller holds joining.mu.
func (d *Driver) checkHostDNSLocked(n *network, joining *endpoint, sandbox string, omitsRoute bool) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !joining.hostDNS {
		return nil
	}
	for _, sibling := range d.siblings[sandbox] {
		other := d.networks[sibling.rec.Network]
		switch {
		case other == nil || !sibling.holdsLocked():
		case n.needsOwnDNSLocked(joining) && d.hasGatewayLocked(other, sibling) && !sibling.rec.NoDefaultRoute:
			return hostDNSError(n.rec, other.rec)
		case other.needsOwnDNSLocked(sibling) && d.hasGatewayLocked(n, joining) && !omitsRoute:
			return hostDNSError(other.rec, n.rec)
		}
	}
	return nil
}

// needsOwnDNSLocked reports whether the endpoint's container may have a default route only if it has --dns.
// The caller holds e.mu or d.mu.
func (n *network) needsOwnDNSLocked(e *endpoint) bool {
	return n.requiresOwnDNS.Load() && !e.rec.EgressGateway
}

// hasGatewayLocked reports whether the endpoint gives its container a default route, unless a policy omits that.
// The caller holds d.mu.
func (d *Driver) hasGatewayLocked(n *network, e *endpoint) bool {
	at := d.backends[n.rec.Mode].Attach(n.rec, e.rec)
	isDefault := func(r record.Route) bool { return r.Destination.Bits() == 0 }
	return len(at.Gateways) > 0 || !at.NoGateway || slices.ContainsFunc(at.Routes, isDefault)
}

func hostDNSError(behind, further record.Network) error {
	asGateway := "name it " + behind.Options.Via.Container
	if group := behind.Options.Via.Group; group != "" {
		asGateway = "give it the endpoint option group=" + group
	}
	return fmt.Errorf("the container has no --dns, and is on network %s besides %s (egress=%s), so Docker would resolve its names past the "+
		"egress gateway; create it with --dns 1.1.1.1 (Compose: dns); if this container is the gateway itself, %s instead",
		record.Short(further.ID), record.Short(behind.ID), behind.Options.Via, asGateway)
}
