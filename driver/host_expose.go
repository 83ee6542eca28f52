package driver

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"go4.org/netipx"

	"github.com/weftnet/weft/driver/conflict"
	"github.com/weftnet/weft/driver/record"
)

// Expose gives this host addresses on a network that spans hosts, at most one per family, with or without the subnet's
// mask. Containers of all hosts reach this host at these addresses, and the host reaches the containers. The addresses
// replace earlier ones and stay until the network is removed; an empty list removes them. The call may be repeated.
func (d *Driver) Expose(ctx context.Context, id string, addrs []netip.Prefix) error {
	d.change.Lock()
	defer d.change.Unlock()
	n := d.networks[id] // Holding d.change keeps d.networks from changing.
	if n == nil || n.deleting {
		return fmt.Errorf("network %s is not on this host; see `weft status networks`", record.Short(id))
	}
	n.mu.Lock() // The write lock keeps new endpoints from getting one of the addresses meanwhile.
	defer n.mu.Unlock()
	rec := n.rec
	rec.Host = record.Endpoint{}
	if len(addrs) > 0 {
		host, err := d.hostEndpointLocked(ctx, n, addrs)
		if err != nil {
			return err
		}
		rec.Host = host
	}
	if record.Equal(rec, n.rec) {
		return nil
	}
	return d.updateNetworkLocked(ctx, n, rec)
}

// hostEndpointLocked returns this host's own endpoint of a network, or an error if it cannot have these addresses.
// The caller holds n.mu.
func (d *Driver) hostEndpointLocked(ctx context.Context, n *network, addrs []netip.Prefix) (record.Endpoint, error) {
	e := record.Endpoint{ID: hostID, Network: n.rec.ID, MAC: record.BridgeMAC(n.rec.ID), Timestamp: n.rec.Host.Timestamp}
	switch err := conflict.Exposed(n.rec, n.traits); {
	case errors.Is(err, conflict.ErrHostIsGateway):
		return e, d.hostIsGatewayError(n.rec)
	case err != nil:
		return e, err
	}
	if err := d.checkHostMayJoin(n.rec); err != nil {
		return e, err
	}
	for _, a := range addrs {
		p, err := d.hostAddressLocked(n, a)
		if err != nil {
			return e, err
		}
		if e.Addr(record.FamilyOf(p.Addr())).IsValid() {
			return e, fmt.Errorf("%s and %s: a host has one address of each family on a network; name one", e.Addr(record.FamilyOf(p.Addr())), p.Addr())
		}
		e.Addrs = append(e.Addrs, p)
	}
	if !slices.Equal(e.Addrs, n.rec.Host.Addrs) {
		e.Timestamp = d.cluster.Timestamp()
	}
	rec := n.rec
	rec.Host = e
	return e, d.checkHostSubnets(ctx, rec, rec.Options.BridgeName)
}

// hostID is the ID of a host's own endpoint. No endpoint of an engine has it.
const hostID = "host"

// hostAddressLocked returns an address with its subnet's mask, or an error if the host cannot have it.
// The caller holds n.mu.
func (d *Driver) hostAddressLocked(n *network, a netip.Prefix) (p netip.Prefix, err error) {
	s, err := n.rec.SubnetOf(a.Addr())
	if err != nil {
		return p, err
	}
	p = netip.PrefixFrom(a.Addr(), s.Pool.Bits())
	switch {
	case a.Bits() != p.Bits() && !a.IsSingleIP():
		return p, fmt.Errorf("%s: the subnet is %s; write %s", a, s.Pool, p)
	case a.Addr() == s.Pool.Addr() || a.Addr() == netipx.PrefixLastIP(s.Pool):
		return p, fmt.Errorf("%s is not a usable host address; choose another in %s", a.Addr(), s.Pool)
	case a.Addr() == s.Gateway.Addr():
		return p, fmt.Errorf("address %s is the gateway's; choose another", a.Addr())
	case slices.Contains(n.rec.Host.Addrs, p):
		return p, nil
	case d.isService(n.rec, a.Addr()):
		return p, fmt.Errorf("address %s belongs to a service; choose another", a.Addr())
	}
	if host, ok := d.cluster.Holder(n.rec, a.Addr()); ok {
		return p, inUseOnHostError(host, a.Addr())
	}
	return p, d.checkFreeLocally(n, a.Addr())
}
