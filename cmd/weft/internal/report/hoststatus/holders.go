package hoststatus

import (
	"maps"
	"net/netip"

	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/ipam/poolstatus"
)

// TenantAddr is an address in the address space of a tenant, or with "", of the networks without one.
type TenantAddr struct {
	Tenant string
	Addr   netip.Addr
}

// Holders has the names of local containers. No engine sends a name to a network driver; some send the container's name
// to an IPAM driver.
type Holders struct {
	tenants map[string]string // by network ID
	names   map[TenantAddr]string
}

// Holders collects the names that the pools have for addresses.
func (d Host) Holders() *Holders {
	h := &Holders{tenants: map[string]string{}, names: make(map[TenantAddr]string, len(d.Endpoints))}
	for _, n := range d.Networks {
		h.tenants[n.ID] = n.Tenant()
	}
	twice := map[TenantAddr]bool{}
	for _, p := range d.Pools {
		for _, n := range p.Names {
			if !n.Held || n.Host != "" || n.Name == poolstatus.NoName {
				continue
			}
			key := TenantAddr{p.Tenant(), n.Address}
			if have := h.names[key]; have != "" && have != n.Name {
				twice[key] = true // two pools with the same subnet have this address
			}
			h.names[key] = n.Name
		}
	}
	networks := make(map[TenantAddr]string, len(d.Endpoints))
	for _, e := range d.Endpoints {
		for _, a := range e.Addrs {
			key := TenantAddr{h.tenants[e.Network], a.Addr()}
			if other, ok := networks[key]; ok && other != e.Network {
				twice[key] = true // the name may be that of a container on an overlapping network
			}
			networks[key] = e.Network
		}
	}
	maps.DeleteFunc(h.names, func(key TenantAddr, _ string) bool { return twice[key] })
	return h
}

// Name returns the container's name for an address of an endpoint, or "".
func (h *Holders) Name(e status.Endpoint, a netip.Addr) string {
	return h.names[TenantAddr{h.tenants[e.Network], a}]
}
