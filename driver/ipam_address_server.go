package driver

import (
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/ipamapi"
)

// served reports whether an address server grants addresses of a network.
func (d *Driver) served(n record.Network) bool {
	return n.Tenant == "" && slices.ContainsFunc(n.Subnets, func(s record.Subnet) bool { return d.ipam.Served(s.Pool) })
}

// bindAddresses reports a new endpoint to the address server, and gives the endpoint the labels of its first address.
// The server has to know the MAC address, so that is chosen first. No lock is held during the request to the server.
func (d *Driver) bindAddresses(ctx context.Context, r *endpointRequest, chosenMAC bool) error {
	if !d.served(r.netRec) {
		if len(r.options.Server) > 0 {
			return errors.New("endpoint options server.KEY: the network has no address server; create it with --ipam-opt server=URL, or leave them out")
		}
		return nil
	}
	unlock, err := d.lockForEndpoint(r.n, r.rec)
	if err != nil {
		return err
	}
	err = d.completeEndpointLocked(r.n, &r.rec, r.options)
	unlock()
	if err != nil {
		return err
	}
	q := ipamapi.Request{Endpoint: r.rec.ID, Name: r.name, Options: r.options.Server, OVSBridge: r.netRec.Options.OVS()}
	if r.rec.MAC != (datapath.MAC{}) {
		q.MAC = r.rec.MAC.String()
	}
	for i, a := range r.rec.Addrs {
		s, _ := r.netRec.Subnet(a.Addr())
		q.Subnet, q.Address = s.Pool, a.Addr()
		labels, err := d.ipam.Bind(ctx, q, chosenMAC)
		if err != nil {
			return err
		}
		if i == 0 {
			r.rec.Labels = labels
		}
	}
	return nil
}

// SetLabels replaces the labels of an endpoint with those that the address server has for its first address: they may
// come late, change, or be withdrawn. It does nothing for another address, or if the endpoint does not exist yet.
func (d *Driver) SetLabels(ctx context.Context, subnet netip.Prefix, a netip.Addr, id string, labels map[string]string) error {
	n, _ := d.holderIn("", subnet, a)
	if n == nil {
		return nil
	}
	return d.withEndpointIfAny(n.id, id, func(n *network, e *endpoint) error {
		rec := e.rec
		if !e.holdsLocked() || maps.Equal(rec.Labels, labels) || rec.Addrs[0].Addr() != a {
			return nil
		}
		rec.Labels = labels
		return d.updateEndpointLocked(ctx, n, e, rec, d.baseStateLocked(n, e))
	})
}

// applyServerGateways gives a new network those IPv6 gateways of its address server that the engine cannot always pass
// on: the subnet's own address, and a link-local one. The latter is a router of the LAN. On a network without a LAN,
// this host is the router, at the subnet's own address.
func (d *Driver) applyServerGateways(n *record.Network) {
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
