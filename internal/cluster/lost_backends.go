package cluster

import (
	"net/netip"
	"slices"
	"time"
)

// UnreachableBackend is a container behind a service address whose host is unreachable.
type UnreachableBackend struct {
	Addr    netip.Addr    // the container's IPv4 address
	Service netip.Addr    // as in [Endpoint]
	Outage  time.Duration // how long the host has been unreachable
}

// UnreachableBackends returns the containers of [View.Served] that unreachable hosts have advertised.
func (t *Table) UnreachableBackends(vni uint32) (list []UnreachableBackend) {
	for _, r := range t.OfUnreachable([]uint32{vni}) {
		v := t.View(vni)
		for _, e := range r.Advertisement.Endpoints {
			if _, served := v.Served[e.ipv4()]; served && v.MACs[e.ipv4()] == e.MAC {
				list = append(list, UnreachableBackend{e.ipv4(), e.Service, r.Unreachable})
			}
		}
	}
	return list
}

// backendKey identifies a container of a host.
type backendKey struct {
	vni  uint32
	addr netip.Addr
}

// SetLost records whether the swarm has given up the container with an address. That applies only to an unreachable
// host, and only until it is heard again. It is neither saved nor sent.
func (t *Table) SetLost(vni uint32, a netip.Addr, lost bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	key := backendKey{vni, a}
	for _, h := range t.hosts {
		if h.unreachable.IsZero() || h.lost[key] == lost {
			continue
		}
		if slices.ContainsFunc(h.advertisements[vni].Endpoints, func(e Endpoint) bool { return e.ipv4() == a }) {
			h.lost[key] = lost
			t.touch(vni)
		}
	}
}

// dropLost takes the lost containers out of Served, unless they are the last resort of a service address.
func (v *View) dropLost(byAddr map[netip.Addr]candidate) {
	for a := range v.Served {
		c := byAddr[a]
		needs := func(service netip.Addr) bool { return slices.Contains(v.Services[service], a) }
		if c.lost && !needs(c.endpoint.Service) && !needs(c.endpoint.Shared) && !needs(c.endpoint.Own) {
			delete(v.Served, a)
		}
	}
}
