//go:build e2e

package guarantees

import (
	"maps"
	"net/netip"
)

// attachment is a container name on a network.
type attachment struct{ container, network string }

// address is what a container's interface has.
type address struct {
	ip  netip.Addr
	mac string
}

func (a address) String() string { return a.ip.String() + " (" + a.mac + ")" }

// promisedAddress is an address that a name must get again.
type promisedAddress struct {
	address
	leased         bool // the present network has a lease for it, so that the container starts without the router
	lostByRouter   bool // the router has lost its leases since
	networkRemoved bool // the container has not run since its network was removed
}

// promisedAddresses is the model of "the address stays". Each deletion is an exception of docs/guarantees.md or
// docs/design/guarantees.md. From Docker 29 on, [dhcpClient] has the promises of DHCP networks.
type promisedAddresses map[attachment]*promisedAddress

// before ends the promises that an event ends. The model does not contain the event yet.
func (p promisedAddresses) before(m *model, e Event) {
	for at, promise := range p {
		s := catalog[at.network]
		switch {
		case at.container == unnamed && !m.pinned[at] && unnamedMayLose(m, at.network, e):
			delete(p, at)
		case m.losesRecords(e):
			delete(p, at)
		case e.Kind == routerReset:
			promise.lostByRouter = s.dhcp && !m.pinned[at] // weft turns down the offer of a pinned address.
		case e.Network != at.network:
		case e.Kind == down && s.subnet == "" && !s.dhcp: // Nothing identifies the next network as the same.
			delete(p, at)
		case e.Kind == down:
			promise.leased = false
			promise.networkRemoved = true
		}
	}
}

// unnamedMayLose reports whether a container without --name may lose its address. While it does not run, it looks like
// one that is gone for good, so others may take the address.
func unnamedMayLose(m *model, network string, e Event) bool {
	c := m.containers[unnamed]
	if c == nil || !c.isOn(network) {
		return true
	}
	switch e.Kind {
	case run, start, recreate, connect, oneOff:
		return !c.running && e.Container != unnamed
	default:
		return false
	}
}

// observe compares the address that a container has got with the promises, and makes it one.
func (p promisedAddresses) observe(m *model, at attachment, got address) error {
	n := m.networks[at.network]
	if err := p.checkNotPromisedToOthers(at, got.ip); err != nil {
		return err
	}
	if want, ok := n.reserved[at.container]; ok && got.ip.Is4() && got.ip.String() != want {
		return violationf(addressStays, "%s has %s on %s, but %s is reserved for it", at.container, got.ip, at.network, want)
	}
	promise := p[at]
	if n.dockerIPAM || fallbackRange.Contains(got.ip) && !p.hasLease(at) {
		return nil
	}
	if promise != nil && promise.address != got {
		return violationf(addressStays, "%s had %s on %s, and now has %s", at.container, promise.address, at.network, got)
	}
	p[at] = &promisedAddress{address: got, leased: n.dhcp, lostByRouter: promise != nil && promise.lostByRouter}
	return nil
}

// checkNotPromisedToOthers fails if a container has got the address of another name. A router without its leases may
// hand it out, which ends the promise.
func (p promisedAddresses) checkNotPromisedToOthers(at attachment, ip netip.Addr) error {
	maps.DeleteFunc(p, func(other attachment, promise *promisedAddress) bool {
		return promise.lostByRouter && promise.ip == ip && other.container != at.container
	})
	for other, promise := range p {
		if other.network == at.network && other.container != at.container && promise.ip == ip {
			return violationf(addressStays, "%s got %s on %s, which is the address of %s", at.container, ip, at.network, other.container)
		}
	}
	return nil
}

func (p promisedAddresses) hasLease(at attachment) bool { return p[at] != nil && p[at].leased }

// displace ends the promises that are in the way of an address that the user has chosen for a container.
func (p promisedAddresses) displace(at attachment, ip netip.Addr) {
	maps.DeleteFunc(p, func(other attachment, promise *promisedAddress) bool { return other == at || promise.ip == ip })
}
