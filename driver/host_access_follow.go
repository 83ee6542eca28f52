package driver

import (
	"context"
	"maps"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// A container gets its routes to the host once, at Join. The functions in this file lead it to the host's other
// addresses: those that came later, and those to which it must not have a route.

const (
	// engineBridge has the addresses that host-gateway stands for in --add-host.
	engineBridge = "docker0"
	// maxFollowed limits the addresses inside a network's subnets, and those outside, to which its containers are led.
	// Any device on the LAN can add some by router advertisements.
	maxFollowed = 32
)

// hostAccessKernel leads containers to the host without routes.
type hostAccessKernel interface {
	SetHostAccess(ctx context.Context, x datapath.HostAccess) error
	PruneHostAccess(ctx context.Context) error
	LANInterfaces(ctx context.Context) ([]string, error)
}

// noteParentAddresses records the parent's present addresses to which containers reply directly. Repair then adds
// their firewall elements.
func (n *network) noteParentAddresses(rec record.Network, parent datapath.LinkFacts) {
	var list []netip.Addr
	for _, p := range parent.Addrs {
		_, onLink := rec.Subnet(p.Addr())
		if (onLink || n.traits.Routed) && len(list) < maxFollowed {
			list = append(list, p.Addr())
		}
	}
	n.parentAddrs.Store(&list)
	n.parentWatch.observe(parent)
}

// withParentAddresses returns a copy of an endpoint's record in which Host has the parent's present addresses too.
func (n *network) withParentAddresses(rec record.Endpoint) record.Endpoint {
	present := n.parentAddrs.Load()
	if present == nil || !rec.Reach {
		return rec
	}
	for _, a := range *present {
		if !slices.Contains(rec.Host, a) {
			rec.Host = append(slices.Clip(rec.Host), a)
		}
	}
	return rec
}

// syncAllHostAccess calls syncHostAccess for all networks. No lock is held.
func (d *Driver) syncAllHostAccess(ctx context.Context) error {
	if d.restoring() {
		return nil
	}
	d.lanInterfaces.Store(nil)
	err := d.kernel.PruneHostAccess(ctx)
	d.mu.Lock()
	networks := filter(slices.Collect(maps.Values(d.networks)), func(n *network) bool { return !n.deleting })
	d.mu.Unlock()
	for _, n := range networks {
		err = join(err, d.syncHostAccess(ctx, n))
	}
	return err
}

// updateHostAccess is syncHostAccess for the engine's calls. It only logs a failure: the next reconciliation tries again.
func (d *Driver) updateHostAccess(ctx context.Context, n *network) {
	if err := d.syncHostAccess(ctx, n); err != nil {
		d.log.WithField("network", n.id).WithError(err).Warn("containers may not reach all of the host's addresses yet")
	}
}

// syncHostAccess leads the network's present containers to the host's present addresses.
func (d *Driver) syncHostAccess(ctx context.Context, n *network) error {
	if !n.traits.Parent {
		return d.syncGatewayAccess(ctx, n)
	}
	if n.traits.Routed { // In ipvlan's layer 3 modes, the host routes all packets anyway.
		return nil
	}
	n.repairing.Lock()
	defer n.repairing.Unlock()
	d.mu.Lock()
	rec, endpoints := n.rec, n.holdingLocked()
	d.mu.Unlock()
	if !rec.Access {
		return nil
	}
	endpoints = filter(endpoints, func(e record.Endpoint) bool { return e.Reach })
	var addrs []netip.Prefix
	if rec.Options.HostAccess && len(endpoints) > 0 {
		var err error
		if addrs, err = d.reachableHostAddrs(ctx, rec); err != nil {
			return err
		}
	}
	return d.kernel.SetHostAccess(ctx, hostAccessOf(rec, endpoints, addrs))
}

// reachableHostAddrs returns the addresses at which a network's containers reach the host directly: those of the engine's
// bridge, of the parent, and of the host's own LAN. The host replies directly, so a router between a VLAN and that LAN
// would see only half of each connection.
func (d *Driver) reachableHostAddrs(ctx context.Context, n record.Network) (addrs []netip.Prefix, err error) {
	lans := d.lanInterfaces.Load()
	if lans == nil {
		found, err := d.kernel.LANInterfaces(ctx)
		if err != nil {
			return nil, err
		}
		lans = &found
		d.lanInterfaces.Store(lans)
	}
	others := filter(*lans, func(name string) bool { return name != n.Parent() })
	for _, name := range append([]string{engineBridge, n.Parent()}, others...) {
		link, _, err := d.host.Link(ctx, name)
		if err != nil {
			return nil, err
		}
		for _, p := range link.Addrs {
			// If another link's subnet overlaps the network's, its address may be that of a device there.
			if _, onLink := n.Subnet(p.Addr()); !onLink || name == n.Parent() {
				addrs = append(addrs, p)
			}
		}
	}
	return addrs, nil
}

// hostAccessOf returns what leads the endpoints to those of the host's addresses to which one of them has no route.
func hostAccessOf(n record.Network, endpoints []record.Endpoint, host []netip.Prefix) datapath.HostAccess {
	x := datapath.HostAccess{Link: record.OwnLink(n.ID), Parent: n.Parent(), Containers: macsByAddress(endpoints)}
	if len(endpoints) > 0 {
		x.Own = filter(append([]netip.Addr{n.Hop4}, n.Options.HostAddrs...), netip.Addr.Is4)
	}
	if len(endpoints) > 0 && n.Options.HostAccess {
		x.MDNSSources = filter(append([]netip.Addr{n.Hop4, n.Hop6}, n.Options.HostAddrs...), netip.Addr.IsValid)
	}
	for _, p := range host {
		a := p.Addr()
		lacksRoute := func(e record.Endpoint) bool {
			return e.Addr(record.FamilyOf(a)).IsValid() && !slices.Contains(e.Host, a)
		}
		list := &x.OffLink
		if _, onLink := n.Subnet(a); onLink {
			list = &x.OnLink
		}
		if slices.ContainsFunc(endpoints, lacksRoute) && len(*list) < maxFollowed {
			*list = append(*list, a)
		}
	}
	return x
}

// syncGatewayAccess lets the containers of a routed network resolve their gateway, which is a /32 like the addresses of
// a host sub-interface.
func (d *Driver) syncGatewayAccess(ctx context.Context, n *network) error {
	d.mu.Lock()
	routed := n.rec.Options.RouteTable != 0
	d.mu.Unlock()
	if !routed {
		return nil
	}
	n.repairing.Lock()
	defer n.repairing.Unlock()
	d.mu.Lock()
	bridge, endpoints := n.state.Bridges[0], n.holdingLocked()
	d.mu.Unlock()
	x := datapath.HostAccess{Link: bridge.Name, Containers: macsByAddress(endpoints)}
	for _, p := range bridge.Addrs {
		if p.Addr().Is4() && len(endpoints) > 0 {
			x.Own = append(x.Own, p.Addr())
		}
	}
	return d.kernel.SetHostAccess(ctx, x)
}

func macsByAddress(endpoints []record.Endpoint) map[netip.Addr]datapath.MAC {
	macs := map[netip.Addr]datapath.MAC{}
	for _, e := range endpoints {
		for _, p := range e.Addrs {
			macs[p.Addr()] = e.MAC
		}
	}
	return macs
}
