package ipam

import (
	"cmp"
	"net"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/internal/allocation"
	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/internal/generatedname"
	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/ipam/space"
)

// LocalSpace returns the address space of the pools that no swarm's leader manages.
func (*IPAM) LocalSpace() string { return space.Local }

// Expect prepares for a network with this subnet to be created again after its records were lost. If an address request
// or a failed attempt has already restored the pool, the network may take it over.
func (i *IPAM) Expect(tenant string, prefix netip.Prefix) {
	for _, p := range i.poolsWithSubnet(tenant, prefix) {
		p.mu.Lock()
		if p.found {
			p.found = false
			p.Doubtful()
		}
		p.mu.Unlock()
	}
}

// HasAddress reports whether an address of a subnet is assigned.
func (i *IPAM) HasAddress(tenant string, subnet netip.Prefix, a netip.Addr) bool {
	return slices.ContainsFunc(i.poolsWithSubnet(tenant, subnet), func(p *pool) bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		return p.Taken(a)
	})
}

// AssignedHere reports whether this host has assigned an address of a pool to one of its own containers.
func (i *IPAM) AssignedHere(poolID string, a netip.Addr) bool {
	id, err := space.Parse(poolID)
	if err != nil {
		return false
	}
	p := i.pool(id.Pool)
	if !p.open() {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.Taken(a) && !p.IsGateway(a) && p.busy[a] == nil && !p.heldRemotelyLocked(a)
}

// poolsWithSubnet returns a tenant's pools with a subnet, except those of a swarm's leader. The tenant "" stands for
// the pools without one.
func (i *IPAM) poolsWithSubnet(tenant string, prefix netip.Prefix) []*pool {
	return i.poolsWhere(func(k space.Pool) bool { return k.Prefix == prefix && !k.Global() && k.Tenant() == tenant })
}

// poolsOnLAN returns the pools that a network with a subnet may have. Different LANs may have the same subnet, so if a
// pool is leased on the network's own LAN, pools leased on other links are left out. On one LAN, networks with and
// without DHCP may share the subnet. For a tenant's network, lan names the tenant: see [allocation.Scope].
func (i *IPAM) poolsOnLAN(lan string, prefix netip.Prefix) []*pool {
	list := i.poolsWithSubnet(allocation.TenantOfScope(lan), prefix)
	if lan == "" || !slices.ContainsFunc(list, func(p *pool) bool { return p.DHCP() == lan }) {
		return list
	}
	return slices.DeleteFunc(list, func(p *pool) bool { return p.DHCP() != "" && p.DHCP() != lan })
}

// assigningPool returns the pool in which an address of a network is taken. It returns nil if there are several, since
// any may be the network's.
func (i *IPAM) assigningPool(lan string, prefix netip.Prefix, a netip.Addr) *pool {
	pools := slices.DeleteFunc(i.poolsOnLAN(lan, prefix), func(p *pool) bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		return !p.Taken(a)
	})
	if len(pools) != 1 {
		return nil
	}
	return pools[0]
}

// leased returns the pool that leased an address for a network, and the lease, or nil.
func (i *IPAM) leased(lan string, prefix netip.Prefix, a netip.Addr) (*pool, dhcp.Lease) {
	for _, p := range i.poolsOnLAN(lan, prefix) {
		if l, ok := p.leaseAt(a); ok {
			return p, l
		}
	}
	return nil, dhcp.Lease{}
}

// leaseAt returns the lease of an address that is in use.
func (p *pool) leaseAt(a netip.Addr) (dhcp.Lease, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if l := p.leases.At(a); l != nil {
		return l.Lease, true
	}
	return dhcp.Lease{}, false
}

// servesLocked reports whether a network uses a leased address of the pool; p.mu is held.
func (p *pool) servesLocked(used func(netip.Addr) string) bool {
	for _, l := range p.leases.All() {
		if used != nil && used(l.Lease.Address.Addr()) != "" {
			return true
		}
	}
	return false
}

// MACOf returns the MAC address that belongs to an address of a network, if there is one. lan is
// the link of the network's LAN, if it is on one.
func (i *IPAM) MACOf(lan string, prefix netip.Prefix, a netip.Addr) (options.MAC, bool) {
	for _, p := range i.poolsOnLAN(lan, prefix) {
		if mac, ok := p.macOf(a); ok {
			return mac, true
		}
	}
	return options.MAC{}, false
}

// RequestedBy returns the name of the container for which the engine has just requested an address, or "" if the engine
// sent no name. The name of a binding or a reservation does not count: before Docker 29, any container may get that
// address.
func (i *IPAM) RequestedBy(lan string, prefix netip.Prefix, a netip.Addr) string {
	for _, p := range i.poolsOnLAN(lan, prefix) {
		p.mu.Lock()
		name := p.Requester(a)
		p.mu.Unlock()
		if name != "" {
			return name
		}
	}
	return ""
}

// NameOf returns the container name to which a taken address is bound, reserved or leased, or "".
func (i *IPAM) NameOf(lan string, prefix netip.Prefix, a netip.Addr) string {
	p := i.assigningPool(lan, prefix, a)
	if p == nil {
		return ""
	}
	if name := i.history.NameAt(p.historyKey(a)); generatedname.Match(name) { // it may stand in for another name
		return name
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	name := cmp.Or(p.At(a).Name, p.ReservedFor(a))
	if l := p.leases.At(a); l != nil {
		name = cmp.Or(name, leases.NameOf(l.Key))
	}
	if allocator.IsNumber(name) {
		return ""
	}
	return allocator.Unqualified(name)
}

// Chosen reports whether the subnet of a pool of this host, and the gateway, were chosen by weft or
// the engine rather than the user. ours is false if no pool of weft has the subnet; then nothing is
// known.
func (i *IPAM) Chosen(tenant string, prefix netip.Prefix, gateway netip.Addr) (subnet, address, ours bool) {
	for _, p := range i.poolsWithSubnet(tenant, prefix) {
		p.mu.Lock()
		subnet, address, ours = subnet || p.Automatic, address || gateway.IsValid() && p.Guess == gateway, true
		p.mu.Unlock()
	}
	return subnet, address, ours
}

// Source describes who assigns the addresses of a subnet. alone is the range from which only this host chooses them:
// the largest prefix in the network's range, or the whole subnet. It is zero if another IPAM, a DHCP server or a shared
// space has the subnet, or if several networks share it. space is "NAME/ORIGIN" for the space that this host shares with
// others, "/" if there is none, and "" if several pools have the subnet.
func (i *IPAM) Source(tenant string, prefix netip.Prefix) (alone netip.Prefix, space string) {
	list := i.poolsWithSubnet(tenant, prefix)
	switch len(list) {
	case 0:
		return alone, "/"
	case 1:
	default:
		return alone, ""
	}
	p := list[0]
	switch {
	case p.Divided():
		return alone, p.SpaceName() + "/" + p.blocks.Map().Origin
	case p.Shared():
		return alone, p.SpaceName() + "/"
	case p.Served(): // hosts may reach one server by different URLs
		return alone, "server=URL/"
	case !p.Local():
		return alone, "/"
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	switch ranges := p.Ranges(); {
	case len(ranges) != 1:
	case ranges[0].IsValid():
		alone = ranges[0]
	default:
		alone = prefix
	}
	return alone, "/"
}

// macOf returns the MAC address of a taken address, from its lease, its reservation, its pin or the address server.
func (p *pool) macOf(a netip.Addr) (options.MAC, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.Taken(a) {
		return options.MAC{}, false
	}
	if p.heldRemotelyLocked(a) {
		return options.MAC{}, false
	}
	if l := p.leases.At(a); l != nil {
		return l.Identity.MAC, true
	}
	r, _ := p.Reservation(p.ReservedFor(a))
	if r.MAC == (options.MAC{}) {
		r.MAC = p.pins.In(p.Pool)[a].MAC
	}
	if r.MAC == (options.MAC{}) && p.prefetched != nil {
		mac, _ := net.ParseMAC(p.prefetched.MAC(a)) // the server may have sent no MAC address
		copy(r.MAC[:], mac)
	}
	return r.MAC, r.MAC != options.MAC{}
}
