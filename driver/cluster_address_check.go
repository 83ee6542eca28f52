package driver

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/errtext"
	"github.com/weftnet/weft/internal/swarm"
)

// sharesAddressesLocked reports whether another host may assign an address of the network to one of its containers.
// The caller holds n.mu or d.mu.
func (n *network) sharesAddressesLocked() bool { return n.traits.Spans && !swarm.IsNetwork(n.rec.ID) }

// checkOtherHostsLocked rejects an address that a container on another host has. Swarm networks are exempt: swarm
// assigns an address to the next task before the node of the previous task has released it, and the later timestamp
// wins. So are addresses of a shared space: the space has just granted the address to this host, so an advertisement
// that still lists it is out of date.
// The caller holds n.mu.
func (d *Driver) checkOtherHostsLocked(n *network, e record.Endpoint) error {
	if !n.sharesAddressesLocked() {
		return nil
	}
	for _, a := range e.Addrs {
		if a.Addr() == n.rec.Host.Addr(record.FamilyOf(a.Addr())) {
			return fmt.Errorf("address %s is this host's own on the network (`weft expose`); "+errtext.ChooseAnother, a.Addr())
		}
		if s, _ := n.rec.Subnet(a.Addr()); s.Shared() {
			continue
		}
		if host, ok := d.cluster.Holder(n.rec, a.Addr()); ok {
			return inUseOnHostError(host, a.Addr())
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if host, ok := d.remoteMACHolderLocked(n, e); ok {
		return fmt.Errorf("MAC address %s is in use on host %s; stop that container, or "+
			errtext.ChooseAnother+" --mac-address (Compose: mac_address)", e.MAC, host)
	}
	return nil
}

// remoteMACHolderLocked returns the other host that has an endpoint with e's MAC address but a different IP address.
// The caller holds d.mu.
func (d *Driver) remoteMACHolderLocked(n *network, e record.Endpoint) (host string, ok bool) {
	if !n.sharesAddressesLocked() {
		return "", false
	}
	for _, o := range n.remote.Neighbors {
		if o.MAC == e.MAC && !slices.ContainsFunc(e.Addrs, func(a netip.Prefix) bool { return a.Addr() == o.Addr }) {
			if host, ok = d.cluster.Holder(n.rec, o.Addr); ok {
				break
			}
		}
	}
	return host, ok
}

func inUseOnHostError(host string, a netip.Addr) error {
	return fmt.Errorf("address %s is in use on host %s; stop that container, or "+errtext.ChooseAnother+" address", a, host)
}
