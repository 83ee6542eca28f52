package driver

import (
	"net/netip"

	"github.com/weftnet/weft/driver/record"
)

// applyServerGateways gives a new network those IPv6 gateways of its address server that the engine cannot always pass
// on: the subnet's own address, and a link-local one. The latter is a router of the LAN. On a network without a LAN,
// this host is the router, at the subnet's own address.
func (d *Driver) applyServerGateways(n *record.Network) {
	if d.ipam.ServerGateway == nil {
		return
	}
	for i := range n.Subnets {
		s := &n.Subnets[i]
		gateway := d.ipam.ServerGateway(s.Pool)
		linkLocal := gateway.Is6() && gateway.IsLinkLocalUnicast()
		if !linkLocal && gateway != s.Pool.Addr() {
			continue
		}
		if !s.Gateway.IsValid() {
			s.Gateway = s.Pool
		}
		userChoseRouter := s.Router() != s.Pool.Addr()
		if !linkLocal || userChoseRouter || d.traits(*n).LAN == "" {
			continue
		}
		if s.Aux == nil {
			s.Aux = map[string]netip.Prefix{}
		}
		s.Aux[record.RouterName(record.IPv6)] = netip.PrefixFrom(gateway, 64)
	}
}
