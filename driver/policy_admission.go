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

// checkAdmission refuses a new endpoint that the policy would miss. No lock is held.
func checkAdmission(r endpointRequest, req plugin.CreateEndpointRequest) error {
	if !r.n.hasFirstPolicy(r.netRec.PolicySet) {
		return nil
	}
	var err error
	if len(r.options.Groups) == 0 {
		err = policygaps.CheckGroups(r.netRec, r.rec, r.name)
	}
	if _, hostDNS := dnsOf(req); hostDNS && err == nil {
		err = policygaps.CheckHostDNS(r.netRec, r.rec, r.portMap.ReachesBeyondHost(r.netRec))
	}
	return err
}

// checkClosedDNSAtJoinLocked completes checkAdmission for a container that has joined a network of Docker's first, whose
// ports only Join shows. The engine joins networks in any order, and the first start must already fail. It also logs a
// container that starts although its DNS queries leave.
// The caller holds e.mu.
func (d *Driver) checkClosedDNSAtJoinLocked(n *network, e *endpoint, portMap publish.Map, publishes bool) error {
	d.mu.Lock()
	lacksDNS := e.hostDNS || !e.ownDNS && e.requester != "" // The engines that send names always send --dns too.
	d.mu.Unlock()
	if !lacksDNS || !mode.WithRouteChosen(n.rec, e.rec, publishes).KeepsRoute {
		return nil
	}
	if err := policygaps.CheckHostDNS(n.rec, e.rec, portMap.ReachesBeyondHost(n.rec)); err != nil && n.hasFirstPolicy(n.rec.PolicySet) {
		return err
	}
	d.log.WithField("network", n.id).WithField("endpoint", e.rec.ID).Warn(policygaps.DNSLeaves(n.rec))
	return nil
}
