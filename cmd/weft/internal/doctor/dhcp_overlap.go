package doctor

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/ipam/poolstatus"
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

// overlapFinding is a warning if weft has chosen the address of one of the network's containers, and otherwise a note.
func (f Facts) overlapFinding(p Plugin, n engine.Network, lease netip.Addr) health.Finding {
	x := health.DHCPOverlap.Of("network "+n.Name, "the server has assigned %s", lease)
	x = f.withReplacementCommand(x, n)
	for _, c := range f.Engine.Containers {
		for _, e := range c.Endpoints {
			attached := e.Network == n.ID || e.NetworkName == n.Name
			moved := slices.Contains(strings.Fields(n.Labels.MovedAddresses), fmt.Sprintf("%.12s=%s", c.ID, e.IPAMConfig.IPv4Address))
			if attached && (moved || !hasOwnAddress(p, e)) {
				return x
			}
		}
	}
	x.Severity = health.Note
	return x.Doing("give each container a fixed address that the server does not assign, or else %s", x.Do)
}

// hasOwnAddress reports whether an endpoint has an --ip that weft address pin has not set.
func hasOwnAddress(p Plugin, e engine.Endpoint) bool {
	pinned := func(pin poolstatus.Pin) bool { return !pin.Manual && e.IPAMConfig.Has(pin.Address) }
	return e.IPAMConfig.IPv4Address != "" && !slices.ContainsFunc(p.Pins, pinned)
}
