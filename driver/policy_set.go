package driver

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/weftnet/weft/driver/conflict"
	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/policy/matrix"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// SetPolicy replaces the policy of a network while its containers run. On a network that spans hosts, all of them
// follow. The policy stays until the next change, whatever options the network was created with. What may leave the
// network without a rule stays limited unless the policy says EgressAny itself.
func (d *Driver) SetPolicy(ctx context.Context, id string, p policy.Policy) error {
	d.change.Lock()
	defer d.change.Unlock()
	n := d.networks[id] // stable: change is held
	if n == nil || n.deleting {
		return fmt.Errorf("network %s is not on this host; see `weft status networks`", record.Short(id))
	}
	if before := n.rec.Options.Policy.Leaving(); p.Leaving() == policy.EgressAny && before != policy.EgressAny {
		p.Egress = cmp.Or(p.Egress, before)
	}
	return d.setPolicy(ctx, n, p, d.cluster.Timestamp())
}

// FollowPolicy is SetPolicy for a change on another host, which has the timestamp set. It reports whether that holds:
// there may have been a later change here.
func (d *Driver) FollowPolicy(ctx context.Context, vni uint32, p policy.Policy, set uint64) (later bool, err error) {
	d.change.Lock()
	defer d.change.Unlock()
	n := d.networks[d.networkByVNI(vni)]
	// A timestamp later than the next one is from a clock that was ahead.
	if n == nil || set < n.rec.PolicySet && n.rec.PolicySet < d.cluster.Timestamp() { // stable: change is held
		return false, nil
	}
	return true, d.setPolicy(ctx, n, p, set)
}

// setPolicy needs change.
func (d *Driver) setPolicy(ctx context.Context, n *network, p policy.Policy, set uint64) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	old, rec, before := n.rec, n.rec, d.wholeState(n)
	rec.Options.Policy, rec.PolicySet = p, set
	if err := d.backends[rec.Mode].Validate(&rec); err != nil {
		return err
	}
	for _, o := range d.networks { // stable: change is held
		if o != n && !o.deleting {
			if err := conflict.Between(d.backends, rec, o.rec); err != nil {
				return err
			}
		}
	}
	defer d.advertise(n) // once it is clear which one holds: the other hosts follow
	err := d.applyLiveChange(ctx, n, rec, before)
	if err != nil {
		ctx, cancel := cleanup(ctx)
		defer cancel()
		return join(err, d.applyLiveChange(ctx, n, old, d.wholeState(n)))
	}
	return nil
}

// applyLiveChange writes the record of a network whose containers run, and then makes the kernel equal to it. Each packet
// meets the old policy or the new one.
func (d *Driver) applyLiveChange(ctx context.Context, n *network, rec record.Network, before datapath.State) error {
	if err := d.saveNetwork(ctx, n, rec); err != nil {
		return err
	}
	if n.traits.Spans { // shortcuts depend on it
		remote := d.cluster.Remote(rec)
		d.mu.Lock()
		n.remote, n.followed, n.behind = remote, remote, true // until the kernel has it
		d.mu.Unlock()
	}
	after := d.wholeState(n)
	keep := after
	d.mu.Lock()
	keep.Elements = slices.Concat(after.Elements, d.membersLocked(n), d.commonLocked(before).Elements)
	d.mu.Unlock()
	drop := before.Without(keep)
	drop.Elements = slices.DeleteFunc(drop.Elements, datapath.Element.Policed)
	if err := d.kernel.Remove(ctx, drop); err != nil { // shortcuts would pass by
		return err
	}
	if err := d.kernel.Exchange(ctx, filter(after.Elements, datapath.Element.Policed), filter(before.Elements, datapath.Element.Policed)); err != nil {
		return err
	}
	if _, err := d.kernel.Ensure(ctx, after.Minus(before)); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	n.behind = false
	return nil
}

// wholeState returns the kernel objects of a network, its endpoints and what leads to other hosts. The network is locked
// for writing.
func (d *Driver) wholeState(n *network) datapath.State {
	s := d.networkState(n).Clip()
	s.Add(n.followed)
	for _, e := range n.endpoints {
		if !e.deleting {
			s.Add(d.endpointState(n, e))
		}
	}
	s.Forward4 = false // see followRemote
	return s
}

// Policies returns the policy and the containers here of each network, sorted by ID.
func (d *Driver) Policies() []matrix.Network {
	d.mu.Lock()
	defer d.mu.Unlock()
	list := []matrix.Network{}
	for _, n := range d.networks {
		if !n.deleting {
			list = append(list, matrix.Of(n.rec, n.holding()))
		}
	}
	slices.SortFunc(list, func(a, b matrix.Network) int { return strings.Compare(a.ID, b.ID) })
	return list
}
