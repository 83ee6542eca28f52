package doctor

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
)

// overlappingLease returns an address that a DHCP server has assigned in a subnet from all of which weft chooses a
// network's addresses. It returns the zero Addr if it knows none.
func (f Facts) overlappingLease(p Plugin, n engine.Network) netip.Addr {
	i := slices.IndexFunc(p.Networks, func(own status.Network) bool { return own.ID == n.ID })
	source := cmp.Or(n.IPAM.Options["dhcp"], n.IPAM.Options["range"], n.IPAM.Options["server"])
	if i < 0 || p.Networks[i].Link == "" || source != "" {
		return netip.Addr{}
	}
	for _, a := range f.assignedByDHCP(p, p.Networks[i].Link) {
		for _, config := range n.IPAM.Config {
			subnet, err := netip.ParsePrefix(config.Subnet)
			if err == nil && config.IPRange == "" && subnet.Contains(a) {
				return a
			}
		}
	}
	return netip.Addr{}
}

// assignedByDHCP returns the host's own leases on a link, and the offers that were requested there for other networks.
// A LAN on which no network uses DHCP gets no requests.
func (f Facts) assignedByDHCP(p Plugin, name string) (list []netip.Addr) {
	for _, l := range f.Host.Links {
		if l.Lease.IsValid() && !l.Ours && (l.Name == name || l.Card == name) {
			list = append(list, l.Lease)
		}
	}
	for _, s := range p.Servers[name] {
		list = append(list, s.Offered.Addr())
	}
	return list
}
