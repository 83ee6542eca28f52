package driver

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/weftnet/weft/driver/internal/savedpolicy"
	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/remedy"
	"github.com/weftnet/weft/internal/swarm"
	"github.com/weftnet/weft/internal/terminal"
)

// This file lets a policy of `weft policy set` outlive its network, and gives it to the successor before the first
// container that ran under it. Package savedpolicy decides which network that is.

// maxQuotedPolicy is the length of the longest policy that an error has, in bytes.
const maxQuotedPolicy = 1024

// NetworkDescription is what Docker tells a command about a network, and not a plugin. Every field may be empty.
type NetworkDescription struct {
	Name    string
	Project string // the Compose project
	// SubnetsChosen is set if no subnet is in a range from which another IPAM than weft's may choose.
	SubnetsChosen bool
	// Containers has the IDs of all networks of each of the network's containers, running or not, by name.
	Containers map[string][]string
}

// DescribeNetwork records what identifies the successor of a network that is about to get a policy by
// [Driver.SetPolicy].
func (d *Driver) DescribeNetwork(ctx context.Context, id string, description NetworkDescription) error {
	if err := d.NoteNetworkName(ctx, id, description.Name); err != nil {
		return err
	}
	d.change.Lock()
	defer d.change.Unlock()
	return d.savedPolicies.Track(ctx, d.policyNetworks(), id, savedpolicy.Description(description))
}

// ForgetPolicy deletes the saved policy of a removed network, given its name or its short ID.
func (d *Driver) ForgetPolicy(ctx context.Context, word string) error {
	d.change.Lock()
	defer d.change.Unlock()
	defer d.advertiseSavedPoliciesLocked()
	saved, err := d.savedPolicies.Forget(ctx, word)
	if err != nil {
		return err
	}
	reported, err := d.savedPorts.ForgetPolicy(ctx, word, d.portNetworks())
	if err == nil && !saved && !reported {
		return fmt.Errorf("no removed network %q has left a policy; write its full name, such as PROJECT_default, "+
			"or use `weft policy set` for an existing network", record.Clip(word))
	}
	return err
}

// policyNetworks returns the networks as package savedpolicy takes them.
func (d *Driver) policyNetworks() savedpolicy.Networks {
	d.mu.Lock()
	defer d.mu.Unlock()
	all := savedpolicy.Networks{}
	for id, n := range d.networks {
		if !n.canHavePolicyLocked() {
			continue
		}
		described := n.forPortsLocked()
		chosen, otherIPAM := d.savedPorts.ChosenSubnets(described)
		all[id] = savedpolicy.Network{
			Network: n.rec, Scope: described.Scope, Chosen: chosen, OtherIPAM: otherIPAM, Idle: len(n.holdingLocked()) == 0,
		}
	}
	return all
}

// canHavePolicyLocked reports whether the network is complete, and of a kind that has policies.
// The caller holds n.mu or d.mu.
func (n *network) canHavePolicyLocked() bool {
	return !n.rec.Pending && !n.traits.Parent && n.rec.Options.OVS() == ""
}

// networksByContainer returns the IDs of the networks of each running container whose name is known.
func (d *Driver) networksByContainer() map[string][]string {
	networks := map[string][]string{}
	for _, e := range d.endpointRecords() {
		if name := d.containerNameOf(e); name != "" {
			networks[name] = append(networks[name], e.Network)
		}
	}
	return networks
}

// containerNameOf returns the name of an endpoint's container, or "". After a restart of the plugin, only the IPAM has it.
func (d *Driver) containerNameOf(rec record.Endpoint) (name string) {
	d.mu.Lock()
	if n := d.networks[rec.Network]; n != nil && n.endpoints[rec.ID] != nil {
		name = n.endpoints[rec.ID].nameLocked()
	}
	d.mu.Unlock()
	n, exists := d.networkRecord(rec.Network)
	if name != "" || !exists || len(rec.Addrs) == 0 {
		return name
	}
	subnet, _ := n.Subnet(rec.Addrs[0].Addr())
	return d.ipam.NameOf(d.scope(n), subnet.Pool, rec.Addrs[0].Addr())
}

// trackPolicy records a network's options and running containers, before its policy is replaced.
func (d *Driver) trackPolicy(ctx context.Context, id string) error {
	return d.savedPolicies.Track(ctx, d.policyNetworks(), id, savedpolicy.Description{Containers: d.networksByContainer()})
}

// trackAdoptedPolicy records the policy in the options of a new overlay that has got another from other hosts.
func (d *Driver) trackAdoptedPolicy(ctx context.Context, id string, ofOptions policy.Policy) {
	d.change.Lock()
	defer d.change.Unlock()
	all := d.policyNetworks()
	n, exists := all[id]
	if !exists {
		return
	}
	n.Options.Policy, n.PolicySet = ofOptions, 0
	all[id] = n
	if err := d.savedPolicies.Track(ctx, all, id, savedpolicy.Description{}); err != nil {
		d.log.WithField("network", id).WithError(err).Warn("could not record the policy of the network's options")
	}
}

// TrackPolicies records the containers that run under policies of `weft policy set`, in case they have no record yet,
// and advertises the saved policies. It must run after the IPAM has loaded its pools.
func (d *Driver) TrackPolicies(ctx context.Context) error {
	d.change.Lock()
	defer d.change.Unlock()
	defer d.advertiseSavedPoliciesLocked()
	all := d.policyNetworks()
	for id, n := range all {
		if n.PolicySet == 0 {
			continue
		}
		if err := d.trackPolicy(ctx, id); err != nil {
			return err
		}
	}
	return d.savedPolicies.Prune(ctx, all)
}

// trackContainerLocked records a container that joins a network, if it runs under a policy of `weft policy set`.
// The caller holds r.n.mu, so no policy is set before the network has the endpoint.
func (d *Driver) trackContainerLocked(ctx context.Context, r endpointRequest) error {
	if r.name == "" || !d.savedPolicies.Concerns(r.n.rec, r.name) {
		return nil
	}
	networks := append(d.networksByContainer()[r.name], r.n.id)
	return d.savedPolicies.Join(ctx, d.policyNetworks(), r.name, networks)
}

// savePolicyOfRemovedNetworkLocked lets a policy of `weft policy set` outlive its network.
// The caller holds d.change, and n.mu for writing.
func (d *Driver) savePolicyOfRemovedNetworkLocked(ctx context.Context, n *network) error {
	var running []string
	if n.rec.PolicySet != 0 {
		running = slices.Collect(maps.Keys(d.networksByContainer()))
	}
	defer d.advertiseSavedPoliciesLocked()
	return d.savedPolicies.Remove(ctx, d.policyNetworks(), n.id, running, d.now())
}

// advertiseSavedPoliciesLocked offers the other nodes of a swarm the policies of the overlays that this one no longer has.
// The caller holds d.change.
func (d *Driver) advertiseSavedPoliciesLocked() {
	d.publishPolicies(d.savedPolicies.OfSwarmOverlays())
}

// admitWithSavedPolicy checks a new overlay against the cluster. That refuses options without a policy if other hosts
// have one, as after the user has copied a saved policy into their files first. The saved policy then stands in.
func (d *Driver) admitWithSavedPolicy(ctx context.Context, n *record.Network) error {
	restored := *n
	refusal := d.admit(ctx, n)
	if refusal == nil {
		return nil
	}
	saved, err := d.savedPolicies.ForOverlay(restored)
	if saved == nil || saved.Obstacle != nil {
		return join(refusal, err)
	}
	if d.cluster.HostOpenedBy(ctx, restored.Options.VNI, saved.Policy) != "" {
		return refusal
	}
	restored.Options.Policy, restored.PolicySet = saved.Policy, saved.PolicySet
	*n = restored
	return d.admit(ctx, n)
}

// restoreSavedPolicy gives a network the policy of the removed one that it replaces. container is the name of a container
// that is about to join it, or "". If that name ran under a policy that cannot be restored, the result is a refusal. No
// lock is held.
func (d *Driver) restoreSavedPolicy(ctx context.Context, id, container string) error {
	if rec, exists := d.networkRecord(id); !exists || !d.savedPolicies.Awaits(rec, container) {
		return nil
	}
	d.change.Lock()
	defer d.change.Unlock()
	n := d.networks[id] // Holding d.change keeps d.networks from changing.
	if n == nil || n.deleting {
		return nil
	}
	defer d.advertiseSavedPoliciesLocked()
	all := d.policyNetworks()
	m, err := d.savedPolicies.Match(all, id, container)
	if err != nil {
		return err
	}
	if m.Saved == nil {
		return d.savedPolicies.Commit(ctx, all, m)
	}
	obstacle := m.Saved.Obstacle
	if obstacle == nil {
		obstacle = d.checkSavedPolicyAppliesLocked(ctx, n, m.Saved.Policy)
	}
	if obstacle == nil {
		obstacle = d.checkSavedPolicyOnOtherHosts(ctx, n.rec, m.Saved.Policy)
	}
	if obstacle == nil {
		obstacle = d.applySavedPolicyLocked(ctx, n, *m.Saved)
	}
	switch {
	case obstacle == nil:
		return d.savedPolicies.Commit(ctx, all, m)
	case len(m.Saved.Containers) > 0 && !swarm.IsNetwork(id):
		return policyRefusal(n.rec, container, *m.Saved, obstacle)
	}
	d.log.WithField("network", id).WithError(obstacle).Warn("did not restore a removed network's policy of `weft policy set`; see `weft doctor`")
	return nil
}

// errBypassed is the obstacle to a saved policy that would not cover traffic with the outside.
var errBypassed = errors.New("published ports and traffic to the outside would bypass it")

// checkSavedPolicyAppliesLocked returns errBypassed if a saved policy needs egress=driver, and the network cannot switch
// to that. A swarm's network is no successor but the same network, so it gets its policy anyway.
// The caller holds d.change.
func (d *Driver) checkSavedPolicyAppliesLocked(ctx context.Context, n *network, saved policy.Policy) error {
	rec := n.rec
	rec.Options.Policy = saved
	if swarm.IsNetwork(n.id) || !needsDriverEgress(rec) {
		return nil
	}
	if obstacle := d.checkSwitch(ctx, rec, n.egressSwitch); obstacle != nil {
		return fmt.Errorf("%w, because %w", errBypassed, obstacle)
	}
	return nil
}

// checkSavedPolicyOnOtherHosts returns an error if a saved policy would open something on another host of an overlay.
// All hosts follow a restored policy, and their options may be stricter than this host's. Those of a swarm are the same.
func (d *Driver) checkSavedPolicyOnOtherHosts(ctx context.Context, n record.Network, saved policy.Policy) error {
	if !d.traits(n).Spans || swarm.IsNetwork(n.ID) {
		return nil
	}
	if host := d.cluster.HostOpenedBy(ctx, n.VNI, saved); host != "" {
		return fmt.Errorf("it would apply on host %s too, and open paths that the network's options close there", host)
	}
	return nil
}

// applySavedPolicyLocked gives a network a saved policy with its timestamp, so that a later one of another host wins.
// The caller holds d.change.
func (d *Driver) applySavedPolicyLocked(ctx context.Context, n *network, saved savedpolicy.Saved) error {
	if err := d.savedPolicies.Track(ctx, d.policyNetworks(), n.id, saved.Description); err != nil {
		return err
	}
	if saved.Name != "" {
		if err := d.savedPorts.SetNetworkName(ctx, n.id, saved.Name); err != nil {
			return err
		}
	}
	if err := d.setPolicyLocked(ctx, n, saved.Policy, saved.PolicySet); err != nil {
		return err
	}
	d.log.WithField("network", n.id).Infof("restored the policy that `weft policy set` gave the removed network %s", record.Short(saved.ID))
	return nil
}

// policyRefusal returns the error for a container that would run on network n without its policy.
func policyRefusal(n record.Network, container string, saved savedpolicy.Saved, obstacle error) error {
	removed, successor := saved.Name, saved.Name
	if saved.Name == "" || !terminal.IsShellSafe(saved.Name) {
		removed, successor = record.Short(saved.ID), record.Short(n.ID)
	}
	p := saved.Policy
	p.Egress = p.Leaving() // Without this line, the command would keep the present limit.
	restore := "run `" + remedy.SetPolicy(successor, p.String()) + "`"
	switch {
	case errors.Is(obstacle, errBypassed) && n.Tenant != "":
		restore = "create the network again with --internal and without the option egress"
	case errors.Is(obstacle, errBypassed):
		restore = "create the network again with egress=driver"
	case len(restore) > maxQuotedPolicy:
		restore = "set it again from your file, or run the command that `weft doctor` prints"
	}
	return fmt.Errorf("container %s ran under a policy of `weft policy set` on the removed network %s, which weft cannot restore: %w; "+
		"to restore it, %s; to drop it, which opens what it closed, run `weft policy forget %s`", container, removed, obstacle, restore, removed)
}

// endpointRecords returns the records of the endpoints that hold their addresses.
func (d *Driver) endpointRecords() (list []record.Endpoint) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, n := range d.networks {
		for _, e := range n.endpoints {
			if e.holdsLocked() {
				list = append(list, e.rec)
			}
		}
	}
	return list
}
