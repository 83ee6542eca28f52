package ipam

import (
	"errors"
	"fmt"
	"net"
	"net/netip"

	"github.com/weftnet/weft/internal/probehint"
	"github.com/weftnet/weft/ipam/leases"
)

// checkSharedIdentity returns an error if the device that uses a leased address has the MAC address that this host has
// derived for the name. Another host then has the same DUID, and the lease is that host's, so it is neither declined nor
// released. conflict is the result of the probe.
func (i *IPAM) checkSharedIdentity(p *pool, r addressRequest, a netip.Addr, conflict error) error {
	var device probehint.InUseError
	if !errors.As(conflict, &device) || r.forSlot() {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	l := p.leases.At(a)
	if l == nil || l.Station.MAC != device.MAC {
		return nil
	}
	name := leases.NameOf(l.Key)
	reservation, _ := p.Reservation(name)
	if name == "" || reservation.MAC == device.MAC || l.OwnMAC != [6]byte{} {
		return nil
	}
	// If the container had the address before, the reply may be from the ARP cache of a switch or an access point.
	_, refusedBefore := i.sharedMACs.Load(device.MAC)
	if (l.SameAddress || l.Unconfirmed()) && !refusedBefore {
		return nil
	}
	i.sharedMACs.Store(device.MAC, true)
	i.history.Void(p.historyKey(a))
	l.Void = true
	return fmt.Errorf("address %s: another host with this host's identity runs %s, with the same MAC address %s; "+
		"switch that host off, or run weft cluster new-id and weft set --restart here", a, name, net.HardwareAddr(device.MAC[:]))
}
