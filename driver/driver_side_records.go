package driver

import (
	"context"
	"encoding/json"
	"net/netip"
	"strings"

	"github.com/weftnet/weft/driver/internal/egressswitch"
	"github.com/weftnet/weft/driver/internal/portmove"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/store"
)

// A side record extends the record of a network or an endpoint under a key of its own. It can outlive its owner after a
// crash. The next start then deletes it.

// networkSideRecord is a kind of side record of a network.
type networkSideRecord struct {
	prefix string // The network's ID follows.
	// decode sets the network's fields from the record.
	decode func(*network, store.Record) error
	// mayExist reports whether the network may have the record. A write that seemed to fail may have left one.
	// The caller holds n.mu.
	mayExist func(*Driver, *network) bool
}

var networkSideRecords = []networkSideRecord{
	{
		prefix: antispoofPrefix,
		decode: func(n *network, r store.Record) error {
			n.antispoof = antispoof(r.Value)
			if n.antispoof == antispoofFormer {
				n.rec.Options.NoAntispoof = true
			}
			return nil
		},
		mayExist: func(_ *Driver, n *network) bool { return n.antispoof != "" },
	},
	{
		prefix:   egressswitch.Prefix,
		decode:   func(n *network, r store.Record) error { return store.Decode(r.Key, r.Value, &n.egressSwitch) },
		mayExist: func(_ *Driver, n *network) bool { return n.egressSwitch.Version != 0 || needsDriverEgress(n.rec) },
	},
	{
		prefix: poolUserPrefix,
		decode: func(n *network, _ store.Record) error {
			n.poolUser.Store(true)
			return nil
		},
		mayExist: func(_ *Driver, n *network) bool { return n.poolUser.Load() },
	},
	{
		prefix: ownDNSPrefix,
		decode: func(n *network, _ store.Record) error {
			n.requiresOwnDNS.Store(true)
			return nil
		},
		mayExist: func(_ *Driver, n *network) bool { return n.rec.Options.Via.Set() },
	},
	{
		prefix: firstPolicyPrefix,
		decode: func(n *network, r store.Record) error {
			var set uint64
			n.firstPolicy.Store(&set)
			return json.Unmarshal(r.Value, &set)
		},
		mayExist: func(_ *Driver, n *network) bool { return n.firstPolicy.Load() != nil },
	},
	{
		prefix:   parentPrefix,
		decode:   func(n *network, r store.Record) error { return store.Decode(r.Key, r.Value, &n.parentID) },
		mayExist: func(_ *Driver, n *network) bool { return n.traits.Parent },
	},
	{
		prefix: record.SwarmNetworkPrefix,
		decode: func(_ *network, r store.Record) error {
			var unused record.SwarmNetwork // The driver reads this record from the store whenever it needs it.
			return store.Decode(r.Key, r.Value, &unused)
		},
		mayExist: func(d *Driver, n *network) bool { return d.hasSwarmRecord(n.id) },
	},
	{
		prefix: routerPrefix,
		decode: func(n *network, r store.Record) error { return store.Decode(r.Key, r.Value, &n.router) },
		mayExist: func(d *Driver, n *network) bool {
			_, ok := d.routerSubnet(n.rec)
			return ok
		},
	},
	{
		prefix: onLinkPrefix,
		decode: func(n *network, _ store.Record) error {
			n.hostWasOnLink.Store(true)
			n.markedOnLink.Store(true)
			return nil
		},
		mayExist: func(_ *Driver, n *network) bool { return n.hostWasOnLink.Load() },
	},
}

// readableNetworkSideRecords returns an error if this release cannot decode a side record of a network.
func readableNetworkSideRecords(ctx context.Context, nets records) (err error) {
	for _, kind := range networkSideRecords {
		list, listErr := nets.List(ctx, kind.prefix)
		err = join(err, listErr)
		for _, r := range list {
			err = join(err, kind.decode(new(network), r))
		}
	}
	return err
}

// loadNetworkSideRecords applies the side records to their networks, and deletes those whose network is gone. It stops
// at a record that it cannot decode.
func (d *Driver) loadNetworkSideRecords(ctx context.Context, networks map[string]*network) error {
	for _, kind := range networkSideRecords {
		list, err := d.nets.List(ctx, kind.prefix)
		if err != nil {
			return err
		}
		for _, r := range list {
			if n := networks[strings.TrimPrefix(r.Key, kind.prefix)]; n != nil {
				err = kind.decode(n, r)
			} else {
				err = d.nets.Delete(ctx, r.Key)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// deleteNetworkSideRecordsLocked deletes the side records of a network whose own record is deleted.
// The caller holds n.mu.
func (d *Driver) deleteNetworkSideRecordsLocked(ctx context.Context, n *network) error {
	for _, kind := range networkSideRecords {
		if !kind.mayExist(d, n) {
			continue
		}
		if err := d.nets.Delete(ctx, kind.prefix+n.id); err != nil {
			return err
		}
	}
	return nil
}

// endpointSideRecord is a kind of side record of an endpoint.
type endpointSideRecord struct {
	prefix string // The network's ID, a slash and the endpoint's ID follow.
	// decode sets the endpoint's fields from the record. After an error, they are unchanged.
	decode func(*endpoint, store.Record) error
}

var endpointSideRecords = []endpointSideRecord{
	{
		prefix: gatewayPrefix,
		decode: func(e *endpoint, r store.Record) error {
			var gateway netip.Addr
			if err := json.Unmarshal(r.Value, &gateway); err != nil {
				return err
			}
			e.gateway = gateway
			return nil
		},
	},
	{
		prefix: closedPortsPrefix,
		decode: func(e *endpoint, r store.Record) error {
			var closed portmove.Closed
			if err := store.Decode(r.Key, r.Value, &closed); err != nil {
				return err
			}
			e.closedPorts = closed.Ports
			return nil
		},
	},
}

// loadEndpointSideRecords applies the side records to their endpoints. It deletes those whose endpoint is gone, and
// those that it cannot decode.
func (d *Driver) loadEndpointSideRecords(ctx context.Context, networks map[string]*network) error {
	for _, kind := range endpointSideRecords {
		list, err := d.eps.List(ctx, kind.prefix)
		if err != nil {
			return err
		}
		for _, r := range list {
			if kind.apply(networks, r) {
				continue
			}
			if err := d.eps.Delete(ctx, r.Key); err != nil {
				return err
			}
		}
	}
	return nil
}

// apply decodes a record into its endpoint, and reports whether that has worked.
func (kind endpointSideRecord) apply(networks map[string]*network, r store.Record) bool {
	networkID, endpointID, _ := strings.Cut(strings.TrimPrefix(r.Key, kind.prefix), "/")
	n := networks[networkID]
	if n == nil || n.endpoints[endpointID] == nil {
		return false
	}
	err := kind.decode(n.endpoints[endpointID], r)
	return err == nil
}
