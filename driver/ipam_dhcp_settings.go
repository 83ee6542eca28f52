package driver

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/weftnet/weft/driver/internal/request"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/allocation"
)

// applyDHCPSettings gives a new endpoint the MTU and the routes that the DHCP server sent with its addresses. Settings
// that it does not apply are recorded for the status, with the reason. It may query the host, so no lock is held.
func (d *Driver) applyDHCPSettings(ctx context.Context, n record.Network, e *record.Endpoint) error {
	t := d.traits(n)
	for _, a := range e.Addrs {
		s, _ := n.Subnet(a.Addr())
		l, ok := d.ipam.DHCPSettings(d.scope(n), s.Pool, a.Addr())
		if !ok {
			continue
		}
		var left []string
		if t.Parent && n.Options.MTU == 0 && l.MTU != 0 { // The server's MTU is compared with the parent's current MTU.
			f, _, err := d.host.Link(ctx, n.Parent())
			if err != nil {
				return err
			}
			n.MTU = f.MTU
		}
		// With an address server, Open vSwitch carries the site's networks, each with its own MTU.
		if note := request.ApplyServerMTU(n, e, l.MTU, t.Parent || n.Options.OVS() != "" && d.served(n), d.adviseOptions); note != "" {
			left = append(left, note)
		}
		if router := s.LinkLocalRouter(); router.IsValid() && n.Options.Egress != record.EgressNone {
			// The engine finds a gateway's interface by a route lookup, and each interface has a route to fe80::/64.
			e.Routes = append(e.Routes, record.Route{Destination: netip.PrefixFrom(router, router.BitLen())})
		}
		if len(l.Routes) > 0 && n.Options.Egress != record.EgressNone && !t.Routed {
			others, err := d.otherSubnets(ctx, n)
			if err != nil {
				return err
			}
			left = append(left, request.ApplyServerRoutes(n, e, a.Addr(), l, others)...)
		}
		e.LeftOut = append(e.LeftOut, left...)
	}
	return nil
}

// leaseState describes the lease of an address, if it has one. d.mu is not held.
func (d *Driver) leaseState(n record.Network, a netip.Addr) allocation.LeaseState {
	s, ok := n.Subnet(a)
	if !ok {
		return allocation.LeaseState{}
	}
	return d.ipam.LeaseState(d.scope(n), s.Pool, a)
}

// otherSubnets returns the subnets of the host and of networks that containers may be connected to,
// each with a description.
func (d *Driver) otherSubnets(ctx context.Context, n record.Network) (map[netip.Prefix]string, error) {
	links, err := d.cachedHostAddresses(ctx)
	if err != nil {
		return nil, err
	}
	out := map[netip.Prefix]string{}
	for name, list := range links {
		for _, p := range list {
			out[p.Masked()] = "that of " + name + " on the host"
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for id, o := range d.networks {
		for _, s := range o.rec.Subnets {
			if !o.deleting && id != n.ID {
				out[s.Pool] = "that of network " + record.Short(id)
			}
		}
	}
	for _, s := range n.Subnets {
		delete(out, s.Pool)
	}
	return out, nil
}

// cachedHostAddresses returns the host's addresses, at most 10 s old: a hundred starting containers
// share one query.
func (d *Driver) cachedHostAddresses(ctx context.Context) (map[string][]netip.Prefix, error) {
	d.mu.Lock()
	links, at := d.addressed, d.addressedAt
	d.mu.Unlock()
	now := d.now()
	if age := now.Sub(at); links != nil && age >= 0 && age < addressCacheTime {
		return links, nil
	}
	links, err := d.host.Addressed(ctx)
	if err != nil {
		return nil, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.addressed, d.addressedAt = links, now
	return links, nil
}

const addressCacheTime = 10 * time.Second

// dhcpRoutes returns the DHCP server's routes that a container gets with an endpoint, except the routes that the
// container already has from its other endpoints on LANs.
func (d *Driver) dhcpRoutes(e *endpoint) []record.Route {
	d.mu.Lock()
	defer d.mu.Unlock()
	have := map[netip.Prefix]bool{}
	for _, o := range d.siblings[e.sandbox] {
		n := d.networks[o.rec.Network]
		if n == nil || o == e || o.deleting || o.rec.Left {
			continue
		}
		for _, r := range slices.Concat(n.rec.Options.Routes, o.rec.Routes) {
			have[r.Destination] = true
		}
	}
	return filter(e.rec.Routes, func(r record.Route) bool { return !have[r.Destination] })
}
