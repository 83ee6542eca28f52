package driver

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// ensureHostInterface creates the host sub-interface for published ports, unless the network has one or
// cannot use it.
func (d *Driver) ensureHostInterface(ctx context.Context, n *network) error {
	d.mu.Lock()
	need := !n.deleting && n.lacksHostInterfaceLocked()
	d.mu.Unlock()
	if !need {
		return nil
	}
	d.change.Lock()
	defer d.change.Unlock()
	if !d.lockNetwork(n, &n.mu) {
		return nil
	}
	defer n.mu.Unlock()
	if n.rec.Access {
		return nil
	}
	if err := d.checkHostMayJoin(n.rec); err != nil {
		return fmt.Errorf("publish ports: %w", err)
	}
	rec := n.rec
	rec.Access = true
	return d.updateNetworkLocked(ctx, n, rec)
}

// adoptHostInterface records the host sub-interface that a restored network has from its published ports. The engine's
// options do not tell of it.
func (d *Driver) adoptHostInterface(ctx context.Context, n *network) error {
	if !n.traits.Parent {
		return nil
	}
	present, err := d.lan.Present(record.OwnLink(n.id))
	if err != nil || !present {
		return err
	}
	return d.ensureHostInterface(ctx, n)
}

// lacksHostInterfaceLocked reports whether the network must get a host sub-interface before it can publish ports.
// The caller holds n.mu or d.mu.
func (n *network) lacksHostInterfaceLocked() bool {
	return n.traits.Parent && !n.rec.Access && n.traits.Closed == nil && n.rec.Options.Egress == record.EgressDriver
}

// hostAddrsLocked returns the host's addresses on the parent that containers of the network get a route to. In ipvlan
// mode l3, these are all addresses, because the parent's namespace routes. Otherwise they are the addresses in the
// network's subnets: a container looks for these on its own link, where the parent does not reply.
//
// IPv6 addresses outside the subnets are included too, because a container may derive an address from the router
// advertisements of the LAN. They are left out if another network uses the parent, because a container may be on both
// networks: the kernel rejects a duplicate route, and the engine rejects an interface whose subnet contains the
// destination of a route.
// The caller holds n.mu.
//
// Upstream: Docker 29.6.0: daemon/libnetwork/osl/interface_linux.go, checkRouteConflict.
func (d *Driver) hostAddrsLocked(ctx context.Context, n *network) ([]netip.Addr, error) {
	f, _, err := d.host.Link(ctx, n.rec.Parent())
	if err != nil {
		return nil, err
	}
	n.parentWatch.observe(f)
	alone := d.aloneOnParent(n.rec)
	var list []netip.Addr
	for _, p := range f.Addrs {
		a := p.Addr()
		_, own := n.rec.Subnet(a)
		if (own || n.traits.Routed || a.Is6() && alone) && !slices.Contains(list, a) {
			list = append(list, a)
		}
	}
	return list, nil
}

// aloneOnParent reports whether no other network of weft uses the network's parent.
func (d *Driver) aloneOnParent(n record.Network) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	for id, o := range d.networks {
		if id != n.ID && o.rec.Parent() == n.Parent() {
			return false
		}
	}
	return true
}

// The kernel lets no link with a macvlan or ipvlan join a bridge or a bond. So the host sub-interface exists only while
// its network has endpoints.
//
// Upstream: Linux 6.1.195, 7.2.13: drivers/net/macvlan.c, macvlan_port_create.

// releasesParentLocked reports whether the network gives up its host sub-interface while it is idle. With host_address
// it does not, because programs may listen at that address.
// The caller holds n.mu or d.mu.
func (n *network) releasesParentLocked() bool {
	return n.traits.Parent && len(n.rec.Options.HostAddrs) == 0
}

// occupyParentLocked creates the host sub-interface for the network's first endpoint, which is in the table already.
// The caller holds n.mu.
func (d *Driver) occupyParentLocked(ctx context.Context, n *network) error {
	if !n.traits.Parent {
		return nil
	}
	n.repairing.Lock()
	defer n.repairing.Unlock()
	if n.inUse.Load() {
		return nil
	}
	n.inUse.Store(true)
	n.parentAddrs.Store(nil) // The addresses of an idle parent are not watched.
	if len(n.state.Children) == 0 {
		return nil
	}
	_, err := d.kernel.Ensure(ctx, datapath.State{Parents: n.state.Parents, Children: n.state.Children})
	n.inUse.Store(err == nil)
	return err
}

// releaseParentLocked removes the host sub-interface if all of the network's endpoints are being deleted, and no
// container without a record uses it.
// The caller holds n.mu.
func (d *Driver) releaseParentLocked(ctx context.Context, n *network) error {
	if !n.traits.Parent {
		return nil
	}
	n.repairing.Lock()
	defer n.repairing.Unlock()
	if d.hasEndpoints(n) {
		return nil
	}
	n.inUse.Store(false)
	if !n.releasesParentLocked() {
		return nil
	}
	if used, err := d.usedWithoutRecord(ctx, record.OwnLink(n.id)); used || err != nil {
		return err
	}
	return d.removeAny(ctx, datapath.State{Children: n.state.Children})
}

// usedWithoutRecord reports whether an idle network's host sub-interface still has routes to containers. It reads the
// kernel only if records were lost.
func (d *Driver) usedWithoutRecord(ctx context.Context, link string) (bool, error) {
	d.mu.Lock()
	unclaimed := routesThrough(d.unclaimed, link)
	d.mu.Unlock()
	if !unclaimed && !d.restoring() {
		return false, nil
	}
	have, err := d.kernel.Owned(ctx)
	return routesThrough(have, link), err
}

// routesThrough reports whether s has a route to a container through the link.
func routesThrough(s datapath.State, link string) bool {
	return slices.ContainsFunc(s.Routes, func(r datapath.Route) bool { return r.Link == link })
}

// hasEndpoints reports whether the network has an endpoint that is not being deleted.
func (d *Driver) hasEndpoints(n *network) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, e := range n.endpoints {
		if !e.deleting {
			return true
		}
	}
	return false
}
