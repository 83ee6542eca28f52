package driver

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/weftnet/weft/driver/internal/egressswitch"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/store"
)

// An existing overlay can have egress=engine and a policy that limits traffic with the outside: it is a swarm's, it was
// stored that way, or another host has set the policy. It switches to egress=driver when its next container starts.
// Running containers keep their interface on docker_gwbridge, which only the engine can remove.

// The engine reserves a gateway address only if GwAllocCheck asks for one, so that call queries the other hosts for a
// policy too.
//
// A swarm's leader adds no option, because the engine does not tell it whether a network is internal. A node cannot
// tell a new network from an old one, so it treats both as existing.

// needsDriverEgress reports whether egress=engine bypasses a part of a network's policy.
func needsDriverEgress(n record.Network) bool {
	return n.Options.Egress == record.EgressEngine && len(n.Options.Policy.OutsideLimits()) > 0
}

// switchToDriverEgress gives an overlay egress=driver if its policy needs that, and nothing stands in the way. It runs
// before an endpoint is created. No lock is held.
func (d *Driver) switchToDriverEgress(ctx context.Context, id string) error {
	if rec, _ := d.networkRecord(id); !needsDriverEgress(rec) {
		return nil
	}
	d.change.Lock()
	defer d.change.Unlock()
	n := d.networks[id] // Holding d.change keeps d.networks and n.rec from changing.
	if n == nil || n.deleting || !needsDriverEgress(n.rec) {
		return nil
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	log := d.log.WithField("network", id)
	if obstacle := d.checkSwitch(ctx, n.rec, n.egressSwitch); obstacle != nil {
		log.Warnf("published ports and traffic to the outside bypass the policy: %v; see weft doctor", obstacle)
		return ctx.Err()
	}
	if err := d.saveEgressSwitchLocked(ctx, n, egressswitch.Record{Endpoints: slices.Sorted(maps.Keys(n.endpoints))}); err != nil {
		return err
	}
	rec := n.rec
	rec.Options.Egress = record.EgressDriver
	rec.Options.HostFirewall = d.hostFirewall
	if err := d.updateNetworkLocked(ctx, n, rec); err != nil {
		return fmt.Errorf("network %s: switch to egress=driver, which its policy needs: %w", record.Short(id), err)
	}
	log.Info("switched to egress=driver, so that the policy covers published ports and traffic to the outside")
	return nil
}

// checkSwitch returns the reason why a network cannot switch to egress=driver by itself.
func (d *Driver) checkSwitch(ctx context.Context, n record.Network, side egressswitch.Record) error {
	switch {
	case n.Tenant != "":
		return errors.New("the host has no address in a tenant's subnet")
	case !d.traits(n).Spans:
		return errors.New("the network was created with egress=engine")
	case n.Host.ID != "":
		return errors.New("egress=driver would end the host's address of weft expose")
	case side.Keep:
		return errors.New("egress=driver would hide the containers' ports from a program that reads them from Docker")
	}
	return d.checkHostCanBeGateway(ctx, n)
}

// KeepEngineEgress keeps an overlay from switching to egress=driver.
func (d *Driver) KeepEngineEgress(ctx context.Context, id string) error {
	d.change.Lock()
	defer d.change.Unlock()
	n := d.networks[id] // Holding d.change keeps d.networks and n.rec from changing.
	if n == nil || n.deleting {
		return fmt.Errorf("network %s is not on this host; see `weft status networks`", record.Short(id))
	}
	if n.rec.Options.Egress != record.EgressEngine {
		return nil
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	return d.saveEgressSwitchLocked(ctx, n, egressswitch.Record{Keep: true})
}

// The caller holds d.change, and n.mu for writing.
func (d *Driver) saveEgressSwitchLocked(ctx context.Context, n *network, side egressswitch.Record) error {
	side.Version = store.RecordVersion
	if err := put(ctx, d.nets, egressswitch.Prefix+n.id, side); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	n.egressSwitch = side
	return nil
}

// predatesSwitchLocked reports whether an endpoint's container started before its network switched to egress=driver.
// The caller holds n.mu or d.mu.
func (n *network) predatesSwitchLocked(endpointID string) bool {
	return n.rec.Options.Egress == record.EgressDriver && slices.Contains(n.egressSwitch.Endpoints, endpointID)
}

// describeEngineEgress adds to the status of a network why egress=engine stays in spite of its policy.
func (d *Driver) describeEngineEgress(ctx context.Context, n *network, s *status.Network) {
	d.mu.Lock()
	rec, side := n.rec, n.egressSwitch
	d.mu.Unlock()
	if !needsDriverEgress(rec) {
		return
	}
	s.BypassedLimits = rec.Options.Policy.OutsideLimits()
	if obstacle := d.checkSwitch(ctx, rec, side); obstacle != nil {
		s.EngineEgressReason = obstacle.Error()
		s.SubnetOverlaps = n.traits.Spans && d.checkSubnetsRoutable(ctx, rec) != nil
	}
}
