package ipam

import (
	"net/netip"

	"github.com/weftnet/weft/internal/probehint"
)

// LeaseState describes the lease of an address of a network on a LAN. It is zero if the address has none.
func (i *IPAM) LeaseState(lan string, prefix netip.Prefix, a netip.Addr) (s probehint.LeaseState) {
	p, _ := i.leased(lan, prefix, a)
	if p == nil {
		return s
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	l := p.leases.At(a)
	if l == nil {
		return s
	}
	s.InDoubt = l.Unconfirmed() || l.Trouble != ""
	s.MAC = l.Station.MAC
	s.Refused = l.Refused()
	s.GatewayFromServer = len(p.Gateways()) == 0 // the engine requests only a gateway that did not come with the pool
	if !s.InDoubt {
		s.Router = l.Lease.Router
	}
	return s
}
