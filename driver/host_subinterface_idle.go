package driver

import (
	"context"
	"slices"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// The kernel lets no link with a macvlan or ipvlan join a bridge or a bond. So the host sub-interface exists only while
// its network has endpoints.

// releasesParent reports whether the network gives up its host sub-interface while it is idle. With host_address it does
// not, because programs may listen at that address.
func (n *network) releasesParent() bool { return n.traits.Parent && len(n.rec.Options.HostAddrs) == 0 }

// occupyParent creates the host sub-interface for the network's first endpoint, which is in the table already. The
// network is locked.
func (d *Driver) occupyParent(ctx context.Context, n *network) error {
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

// releaseParent removes the host sub-interface if all of the network's endpoints are being deleted, and no container
// without a record uses it. The network is locked.
func (d *Driver) releaseParent(ctx context.Context, n *network) error {
	if !n.traits.Parent {
		return nil
	}
	n.repairing.Lock()
	defer n.repairing.Unlock()
	if d.hasEndpoints(n) {
		return nil
	}
	n.inUse.Store(false)
	if !n.releasesParent() {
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
	unclaimed := routesThrough(d.unowned, link)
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
