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

// Change is a new gateway, with the conditions under which it replaces the present one.
type Change struct {
	To netip.Addr
	// IfItAnswers and IfPresentSilent refer to ARP requests.
	IfItAnswers, IfPresentSilent bool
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
		return Change{To: f.Host[best], IfItAnswers: true} // The host's route may be the outdated one.
	case f.Leased == f.Present:
		return Change{}
	case slices.Contains(f.Host, f.Leased):
		return Change{To: f.Leased}
	}
	return Change{To: f.Leased, IfItAnswers: true, IfPresentSilent: f.Leased != f.First}
}
