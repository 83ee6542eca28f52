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
	return d.ipam.Served != nil && slices.ContainsFunc(n.Subnets, func(s record.Subnet) bool { return d.ipam.Served(s.Pool) })
}

// bindAddresses tells the address server of a new endpoint, and gives that the labels of its first address that has
// any. The server has to know the MAC address, so that is chosen first; no lock is held while the server answers.
func (d *Driver) bindAddresses(ctx context.Context, r *endpointRequest) error {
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
	err = d.completeEndpoint(r.n, &r.rec)
	unlock()
	q := ipamapi.Request{Endpoint: r.rec.ID, Name: r.name, Options: r.options.Server}
	if r.rec.MAC != (datapath.MAC{}) {
		q.MAC = r.rec.MAC.String()
	}
	for _, a := range r.rec.Addrs {
		if s, _ := r.netRec.Subnet(a.Addr()); err == nil {
			var labels map[string]string
			q.Subnet, q.Address = s.Pool, a.Addr()
			if labels, err = d.ipam.Bind(ctx, q); len(r.rec.Labels) == 0 {
				r.rec.Labels = labels
			}
		}
	}
	return err
}

// SetLabels gives an endpoint the labels that the address server has for one of its addresses, if they came late or
// have changed. It does nothing if the endpoint does not have the address, or not yet.
func (d *Driver) SetLabels(ctx context.Context, subnet netip.Prefix, a netip.Addr, id string, labels map[string]string) error {
	n, e := d.holderIn(subnet, a)
	if e == nil {
		return nil
	}
	return d.withEndpointIfAny(n.id, id, func(n *network, have *endpoint) error {
		rec := have.rec
		if have != e || !e.holds() || maps.Equal(rec.Labels, labels) || len(rec.Labels) > 0 && rec.Addrs[0].Addr() != a {
			return nil
		}
		rec.Labels = labels
		return d.updateEndpoint(ctx, n, e, rec, datapath.State{})
	})
}
