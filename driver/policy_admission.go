package driver

import (
	"context"
	"strconv"

	"github.com/weftnet/weft/driver/internal/policygaps"
	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/publish"
	"github.com/weftnet/weft/internal/plugin"
)

// A new network refuses a container that its policy would miss; see package policygaps. Other networks do not, nor does this
// one once its policy has changed: their containers have run, and must come back. `weft doctor` reports those.

// firstPolicyPrefix and the ID of a new network are the key of the timestamp of its first policy.
const firstPolicyPrefix = "first-policy/"

// noteFirstPolicyLocked records the policy with which a user has created a network, if it has one.
// The caller holds n.mu for writing.
func (d *Driver) noteFirstPolicyLocked(ctx context.Context, n *network) error {
	if n.rec.Options.Policy.Zero() {
		return nil
	}
	n.firstPolicy.Store(new(n.rec.PolicySet))
	return d.nets.Set(ctx, firstPolicyPrefix+n.id, strconv.AppendUint(nil, n.rec.PolicySet, 10))
}

// hasFirstPolicy reports whether the timestamp of a network's policy is still that of its creation.
func (n *network) hasFirstPolicy(set uint64) bool {
	first := n.firstPolicy.Load()
	return first != nil && *first == set
}

// stopRefusing is for a network that admits a container of which the engine has told too little. At a later start, the
// engine may tell more, and the container must still come back.
func (d *Driver) stopRefusing(ctx context.Context, n *network) error {
	if n.firstPolicy.Load() == nil {
		return nil
	}
	if err := d.nets.Delete(ctx, firstPolicyPrefix+n.id); err != nil {
		return err
	}
	n.firstPolicy.Store(nil)
	return nil
}

// checkAdmission refuses a new endpoint that the policy would miss. No lock is held.
func (d *Driver) checkAdmission(ctx context.Context, r endpointRequest, req plugin.CreateEndpointRequest) error {
	if !r.n.hasFirstPolicy(r.netRec.PolicySet) {
		return nil
	}
	if _, hostDNS := dnsOf(req); hostDNS {
		if err := policygaps.CheckHostDNS(r.netRec, r.rec, r.portMap.ReachesBeyondHost(r.netRec)); err != nil {
			return err
		}
	}
	switch {
	case len(r.options.Groups) > 0 || len(r.netRec.Options.Policy.DeniedGroups()) == 0:
		return nil
	case r.name == "":
		return d.stopRefusing(ctx, r.n)
	default:
		return policygaps.CheckGroups(r.netRec, r.rec, r.name)
	}
}

// checkClosedDNSAtJoinLocked completes checkAdmission for a container that has joined a network of Docker's first, whose
// ports only Join shows. The engine joins networks in any order, and the first start must already fail. It also logs a
// container that starts although its DNS queries leave.
// The caller holds e.mu.
func (d *Driver) checkClosedDNSAtJoinLocked(ctx context.Context, n *network, e *endpoint, portMap publish.Map, publishes bool) error {
	d.mu.Lock()
	hasDNS := e.ownDNS
	isKnown := e.hostDNS || e.requester != "" // The engines that send names always send --dns too.
	d.mu.Unlock()
	if hasDNS || !mode.WithRouteChosen(n.rec, e.rec, publishes).KeepsRoute {
		return nil
	}
	if !isKnown {
		return d.stopRefusing(ctx, n)
	}
	if err := policygaps.CheckHostDNS(n.rec, e.rec, portMap.ReachesBeyondHost(n.rec)); err != nil && n.hasFirstPolicy(n.rec.PolicySet) {
		return err
	}
	d.log.WithField("network", n.id).WithField("endpoint", e.rec.ID).Warn(policygaps.DNSLeaves(n.rec))
	return nil
}
