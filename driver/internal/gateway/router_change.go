package gateway

import (
	"net/netip"
	"slices"
)

// Routers is what is known about the routers of a subnet without sending a frame.
type Routers struct {
	Subnet  netip.Prefix
	First   netip.Addr   // the gateway with which the network was created
	Present netip.Addr   // the gateway of the last start
	Leased  netip.Addr   // the router that a DHCP server names now, if any
	Host    []netip.Addr // the host's default routers on the LAN, the best first
}

// RouterChange is a new gateway. It replaces the present one only if it answers ARP.
type RouterChange struct {
	To netip.Addr
	// IfPresentSilent means that the present gateway stays if it answers too.
	IfPresentSilent bool
	// HostOnly means the same, provided that the lease of a running container names the present gateway.
	HostOnly bool
}

// ChooseRouter returns the zero RouterChange if the gateway stays. Any device can act as a DHCP server, so a lease
// alone never leads from a gateway that answers to an unknown one.
func ChooseRouter(f Routers) RouterChange {
	switch {
	case !f.Subnet.Contains(f.Leased):
		best := slices.IndexFunc(f.Host, f.Subnet.Contains)
		if best < 0 || slices.Contains(f.Host, f.Present) {
			return RouterChange{}
		}
		return RouterChange{To: f.Host[best], HostOnly: true}
	case f.Leased == f.Present:
		return RouterChange{}
	case slices.Contains(f.Host, f.Leased):
		return RouterChange{To: f.Leased}
	case f.Leased == f.First && !slices.Contains(f.Host, f.Present): // A second server may have named the present one.
		return RouterChange{To: f.Leased}
	}
	return RouterChange{To: f.Leased, IfPresentSilent: true}
}
