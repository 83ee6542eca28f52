package driver

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/driver/internal/swarmrecord"
)

// An engine keeps a swarm's networks only in memory. After its restart, it never deletes them or releases their pools,
// and it creates those again that the node still needs. So the driver drops them all when the engine starts.

// commandSettingsTime is how long the settings of a dropped network wait for its return.
const commandSettingsTime = 30 * 24 * time.Hour

// DropForgottenNetworks removes the swarm networks of an engine that has ended, and releases their pools. It must run
// after the IPAM has loaded its pools, and before the first call. beforeEngine means that [Config.EngineRunning] was
// false when the plugin started.
func (d *Driver) DropForgottenNetworks(ctx context.Context, beforeEngine bool) error {
	d.change.Lock()
	defer d.change.Unlock()
	for _, n := range slices.Collect(maps.Values(d.networks)) {
		if n.deleting || !d.hasSwarmRecord(n.id) {
			continue
		}
		s, err := d.readSwarmRecord(ctx, n.id)
		if err != nil {
			return err
		}
		if !s.Created.Equal(n.rec.Created) {
			d.adoptSwarmNetwork(ctx, n)
			continue
		}
		rebooted := s.Boot != d.bootID && len(n.endpoints) == 0 // An earlier release may have run since the boot.
		restarted := s.EngineVisible && beforeEngine
		switch {
		case !rebooted && !restarted:
			d.noteSwarmNetwork(ctx, n.rec, nil)
		case n.ownIPAM && len(s.Pools) == 0 && s.Dropped.IsZero():
			// The network's pool is unknown. Both stay, so that the swarm can request them again.
		default:
			if err := d.dropSwarmNetwork(ctx, n, s); err != nil {
				return err
			}
		}
	}
	return d.expireSwarmRecords(ctx)
}

// adoptSwarmNetwork writes the swarm record of a network that an earlier release created. The engine may still have it.
func (d *Driver) adoptSwarmNetwork(ctx context.Context, n *network) {
	var pools []string
	for _, e := range n.endpoints {
		pools = append(pools, d.poolsOfAddresses(n.rec, e.rec.Addrs)...)
	}
	if len(n.endpoints) == 0 {
		pools = d.solePools(n.rec)
	}
	d.noteSwarmNetwork(ctx, n.rec, pools)
}

// dropSwarmNetwork releases a network's pools and removes it, in the engine's order. The caller holds d.change.
func (d *Driver) dropSwarmNetwork(ctx context.Context, n *network, s swarmrecord.Record) error {
	var auxiliary []netip.Addr
	for _, subnet := range n.rec.Subnets {
		for _, a := range subnet.Aux {
			auxiliary = append(auxiliary, a.Addr())
		}
	}
	for _, id := range s.Pools {
		d.ipam.ReleaseForgottenPool(ctx, id, auxiliary)
	}
	s.Pools = nil // Other networks may get these IDs from now on.
	s.Dropped = d.now().UTC()
	s.Settings = swarmrecord.Settings{
		Policy: n.rec.Options.Policy, PolicySet: n.rec.PolicySet,
		Antispoof: string(n.antispoof), NoAntispoof: n.rec.Options.NoAntispoof,
	}
	if err := put(ctx, d.nets, swarmrecord.Prefix+n.id, s); err != nil {
		return err
	}
	log := d.log.WithField("network", n.id)
	log.Info("dropping the swarm's network: Docker has restarted, and creates it again when a task needs it")
	if err := d.finishNetwork(ctx, n); err != nil {
		log.WithError(err).Warn("could not drop the swarm's network; repair tries again")
	}
	return nil
}

// expireSwarmRecords deletes the records without a network, unless it was dropped recently. The caller holds d.change.
func (d *Driver) expireSwarmRecords(ctx context.Context) error {
	list, err := d.nets.List(ctx, swarmrecord.Prefix)
	if err != nil {
		return err
	}
	for _, r := range list {
		id := strings.TrimPrefix(r.Key, swarmrecord.Prefix)
		s, err := d.readSwarmRecord(ctx, id)
		if err != nil {
			return err
		}
		if d.networks[id] != nil || d.now().Sub(s.Dropped) < commandSettingsTime {
			continue
		}
		if err := d.nets.Delete(ctx, r.Key); err != nil {
			return err
		}
	}
	return nil
}

// restoreAntispoof repeats `weft network antispoof` for a network that has returned.
func (d *Driver) restoreAntispoof(ctx context.Context, id string, s swarmrecord.Settings) {
	if s.Antispoof == "" {
		return
	}
	if err := d.setAntispoof(ctx, id, !s.NoAntispoof, antispoof(s.Antispoof)); err != nil {
		d.log.WithField("network", id).WithError(err).Warn("could not restore a setting; run `weft network antispoof` again")
	}
}
