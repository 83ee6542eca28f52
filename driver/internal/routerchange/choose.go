// Package routerchange decides whether a LAN has a new IPv4 router, and describes what is stored about it. It does no I/O.
package routerchange

import (
	"net/netip"
	"slices"
)

// Facts is what is known about the routers of a subnet without sending a frame.
type Facts struct {
	Subnet  netip.Prefix
	First   netip.Addr   // the gateway with which the network was created
	Present netip.Addr   // the gateway of the last start
	Leased  netip.Addr   // the router that a DHCP server names now, if any
	Host    []netip.Addr // the host's default routers on the LAN, the best first
}

// Change is a new gateway. It replaces the present one only if it answers ARP.
type Change struct {
	To netip.Addr
	// IfPresentSilent means that the present gateway stays if it answers too.
	IfPresentSilent bool
	// HostOnly means the same, provided that the lease of a running container names the present gateway.
	HostOnly bool
}

// Choose returns the zero Change if the gateway stays. Any device can act as a DHCP server, so a lease alone never leads
// from a gateway that answers to an unknown one.
func Choose(f Facts) Change {
	switch {
	case !f.Subnet.Contains(f.Leased):
		best := slices.IndexFunc(f.Host, f.Subnet.Contains)
		if best < 0 || slices.Contains(f.Host, f.Present) {
			return Change{}
		}
		return Change{To: f.Host[best], HostOnly: true}
	case f.Leased == f.Present:
		return Change{}
	case slices.Contains(f.Host, f.Leased):
		return Change{To: f.Leased}
	case f.Leased == f.First && !slices.Contains(f.Host, f.Present): // A second server may have named the present one.
		return Change{To: f.Leased}
	}
	return Change{To: f.Leased, IfPresentSilent: true}
}
