package driver

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/weftnet/weft/driver/conflict"
	"github.com/weftnet/weft/driver/record"
)

// checkAlone rejects a new network that could not work even as the host's only one.
func (d *Driver) checkAlone(rec record.Network) error {
	if err := d.checkNetworkWrites(rec.Options); err != nil {
		return err
	}
	if err := d.checkRoutedDeny(rec); err != nil {
		return err
	}
	return conflict.Within(rec, d.traits(rec))
}

// checkConflictsLocked rejects a network that conflicts with another one.
// The caller holds d.change.
func (d *Driver) checkConflictsLocked(ctx context.Context, rec record.Network) error {
	if err := d.dropInactiveConflictsLocked(ctx, rec); err != nil {
		return err
	}
	for _, o := range slices.Collect(maps.Values(d.networks)) {
		err := conflict.Between(d.backends, rec, o.rec)
		if err == nil || o.deleting {
			continue
		}
		if !d.abandoned(o) {
			return err
		}
		d.log.WithField("network", o.rec.ID).Warn("forgotten: the engine never used it, and requests its subnet or bridge again")
		if err := d.finishNetworkLocked(ctx, o); err != nil {
			return err
		}
	}
	return nil
}

// maxCallTime is the longest time that a call takes. A network created within this time before the plugin's start may be
// unknown to the engine, because the previous process ended before it replied.
const maxCallTime = 10 * time.Second

// abandoned reports whether the engine may not know the network o: the process that created o ended at about that time,
// and no endpoint has used o since. After such a failed call, the engine releases only the addresses. If the engine
// then assigns o's subnet or bridge name again, it has no such network.
func (d *Driver) abandoned(o *network) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(o.endpoints) == 0 && o.rec.Created.Before(d.started) && d.started.Sub(o.rec.Created) < maxCallTime
}

// checkHostSubnets rejects a bridge whose subnet would cut the host off from one of its links. The host has no route
// into a tenant; but see checkTenantSubnets. The addresses of ownBridge do not count.
func (d *Driver) checkHostSubnets(ctx context.Context, n record.Network, ownBridge string) error {
	if n.Tenant != "" {
		return d.checkGatewayBridge(ctx, n)
	}
	own := d.backends[n.Mode].Network(n).Bridges
	if len(own) == 0 || len(own[0].Addrs) == 0 || d.traits(n).Spans && n.Host.ID == "" && !n.Options.DNS {
		return nil
	}
	subnets := make([]netip.Prefix, len(n.Subnets))
	for i, s := range n.Subnets {
		subnets[i] = s.Pool
	}
	links, err := d.host.Addressed(ctx, subnets...)
	if err != nil {
		return err
	}
	delete(links, ownBridge)
	for _, name := range slices.Sorted(maps.Keys(links)) {
		link, err := d.hostLink(ctx, name, links[name])
		if err != nil {
			return err
		}
		for _, s := range n.Subnets {
			if err := conflict.WithHost(s, link); err != nil {
				return err
			}
		}
	}
	return nil
}

// hostLink reads the kind and the routers of a link that has the given addresses.
func (d *Driver) hostLink(ctx context.Context, name string, addrs []netip.Prefix) (conflict.HostLink, error) {
	facts, _, err := d.host.Link(ctx, name)
	if err != nil {
		return conflict.HostLink{}, err
	}
	routers, err := d.host.Routers(ctx, name)
	return conflict.HostLink{Name: name, Kind: facts.Kind, Addrs: addrs, Routers: routers}, err
}
