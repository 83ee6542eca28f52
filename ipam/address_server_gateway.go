package ipam

import (
	"net/netip"

	"github.com/weftnet/weft/ipam/book"
	"github.com/weftnet/weft/ipam/space"
)

// ServerGateway returns the gateway that the address server of a subnet names, or the zero Addr.
func (i *IPAM) ServerGateway(subnet netip.Prefix) netip.Addr {
	if s := i.StockOf(subnet, netip.Addr{}); s != nil {
		return s.Settings().Gateway
	}
	return netip.Addr{}
}

// assignable reports whether an address is one of a pool's host addresses.
func assignable(k space.Pool, a netip.Addr) bool {
	first, last := k.Usable()
	return k.Prefix.Contains(a) && !a.Less(first) && !last.Less(a)
}

// engineGateway returns an address server's gateway as the engine gets it, which is in the subnet. The Subnet-Router
// anycast address stands in for a link-local one; the driver gets that from [IPAM.ServerGateway].
func engineGateway(subnet netip.Prefix, gateway netip.Addr) netip.Addr {
	if gateway.IsValid() && !subnet.Contains(gateway) {
		return subnet.Addr()
	}
	return gateway
}

// anycastGateway reports whether a request is for an address server's gateway that the engine knows as the Subnet-Router
// anycast address. No container can get that address, so it needs no record. p may be nil.
func (p *pool) anycastGateway(r addressRequest) bool {
	if r.kind != book.Gateway || p == nil || p.stock == nil {
		return false
	}
	gateway := p.stock.Settings().Gateway
	if !gateway.IsValid() || assignable(p.Pool, gateway) {
		return false
	}
	return !r.want.IsValid() || r.want == gateway || r.want == p.Prefix.Addr()
}
