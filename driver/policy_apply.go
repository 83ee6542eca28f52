package driver

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// A network's policy.Table changes when a combination of groups appears or disappears. The elements of all containers
// then change, so the network must be locked for writing. A remote container with a known combination changes only its
// own elements.

// remoteParties returns the containers on other hosts, or nil if the network has no policy.
func (d *Driver) remoteParties(n record.Network) map[netip.Addr]policy.Party {
	switch {
	case n.Options.Policy.Zero():
		return nil
	case n.VNI != 0:
		return d.cluster.Others(n)
	case d.sharesGroups(n):
		return d.routed.RoutedParties(n)
	}
	return nil
}

// containers returns this host's containers of a network. A container that has left keeps its groups, because it may
// join again.
func (d *Driver) containers(n *network) []policy.Container {
	d.mu.Lock()
	defer d.mu.Unlock()
	return n.containersLocked()
}

// containersLocked is [Driver.containers].
// The caller holds d.mu.
func (n *network) containersLocked() []policy.Container {
	list := make([]policy.Container, 0, len(n.endpoints))
	for _, e := range n.endpoints {
		list = append(list, e.policyContainerLocked(e.holdsLocked()))
	}
	return list
}

// refreshPolicyTablesLocked adapts all policy tables to the containers, without changing the kernel.
// The caller holds d.change, every n.mu for writing, and d.mu.
func (d *Driver) refreshPolicyTablesLocked() {
	for _, n := range d.networks {
		t := n.table.Load()
		n.table.Store(t.With(n.containersLocked(), t.Merge(nil)))
	}
}

// Admits reports whether the policy of a container's network lets a client connect to the container. The client must
// not be this host. If the network records connections, this one is listed as open.
func (d *Driver) Admits(client netip.Addr, proto datapath.Proto, to netip.AddrPort) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, n := range d.networks {
		e := n.holders[to.Addr().String()]
		if e == nil || !e.holdsLocked() { // Another network on the same LAN may have the address now.
			continue
		}
		if n.rec.Records() || e.portRules.Names(proto, to.Port()) {
			d.recorder.NoteProxied(datapath.AttemptOpen, client, proto, to)
		}
		from := policy.Party{Addr: client}
		if c := n.holders[client.String()]; c != nil && c.holdsLocked() {
			from = policy.Party{Member: true, Groups: c.rec.Groups}
		}
		rules := policy.PortRules{Own: n.membershipLocked(e)}
		if !from.Member && !slices.ContainsFunc(e.sharedSubnets, func(s sharedSubnet) bool { return s.subnet.Contains(client) }) {
			rules.Others, rules.Unprotected = e.portRules.Others, e.portRules.Unprotected
		}
		verdict, _ := rules.Decide(from, proto, to.Port())
		return verdict.Allowed
	}
	// No network has an endpoint with this address: the container's record is lost, or its port is about to be
	// released. If the policy's record was lost too, only the kernel has the policy's rules.
	leads := func(s datapath.Socket) bool { return s.To.Addr() == to.Addr() }
	policed := func(e datapath.Element) bool { return e.Set == datapath.SetMember && e.Net.Addr() == to.Addr() }
	return slices.ContainsFunc(d.unclaimed.Sockets, leads) && !slices.ContainsFunc(d.unclaimed.Elements, policed)
}

// applyPolicy updates the kernel's policy elements for a network's current containers. The argument parties has the
// remote containers that changed, with a zero Party for each removed container. If all is set, applyPolicy reloads all
// remote containers from the cluster.
func (d *Driver) applyPolicy(ctx context.Context, id string, parties map[netip.Addr]policy.Party, all bool) error {
	if done, err := d.applyPolicyIfSameRules(ctx, id, parties, all); done {
		return err
	}
	n, unlock := d.findExclusive(id)
	defer unlock()
	if n == nil {
		return nil
	}
	t := n.table.Load()
	return d.replacePolicyTableLocked(ctx, n, t, d.nextPolicyTableLocked(n, t, parties, all))
}

// applyPolicyIfSameRules is the part of applyPolicy for which the network's read lock is enough. If the rules change,
// it does nothing and returns false.
func (d *Driver) applyPolicyIfSameRules(ctx context.Context, id string, parties map[netip.Addr]policy.Party, all bool) (done bool, err error) {
	n, unlock := d.find(id)
	defer unlock()
	if n == nil || n.table.Load() == nil {
		return true, nil
	}
	t := n.table.Load()
	next := d.nextPolicyTableLocked(n, t, parties, all)
	if !t.SameRules(next) {
		return false, nil
	}
	return true, d.replacePolicyTableLocked(ctx, n, t, next)
}

// nextPolicyTableLocked returns t adapted to the network's current containers. parties and all are as for applyPolicy.
// The caller holds n.mu.
func (d *Driver) nextPolicyTableLocked(n *network, t *policy.Table, parties map[netip.Addr]policy.Party, all bool) *policy.Table {
	if all {
		return t.With(d.containers(n), d.remoteParties(n.rec))
	}
	return t.With(d.containers(n), t.Merge(parties))
}

// applyPolicyLocked is applyPolicy for this host's containers. The remote containers stay as they are.
// The caller holds n.mu for writing.
func (d *Driver) applyPolicyLocked(ctx context.Context, n *network) error {
	t := n.table.Load()
	return d.replacePolicyTableLocked(ctx, n, t, t.With(d.containers(n), t.Merge(nil)))
}

// replacePolicyTableLocked replaces a network's policy table. If the kernel refuses the new table, the old table stays.
// The caller holds n.mu, for writing if the rules change.
func (d *Driver) replacePolicyTableLocked(ctx context.Context, n *network, old, new *policy.Table) error {
	here := d.containers(n)
	var err error
	if old.SameRules(new) { // Only the classes of remote containers change, and a packet looks those up once.
		add, drop := old.Change(new, here)
		if len(add)+len(drop) == 0 {
			return nil // Do not store the table: Follow may have replaced it meanwhile.
		}
		err = d.kernel.Exchange(ctx, add, drop)
	} else {
		err = d.applySteps(ctx, datapath.PolicySteps(old.Elements(here), new.Elements(here)))
	}
	if err != nil {
		return fmt.Errorf("network %s: apply the policy to its containers: %w", record.Short(n.rec.ID), err)
	}
	n.table.Store(new)
	return nil
}

// applySteps applies the steps of a policy change. If one fails, it undoes the earlier ones.
func (d *Driver) applySteps(ctx context.Context, steps []datapath.Step) error {
	for i, step := range steps {
		if err := d.kernel.Exchange(ctx, step.Add, step.Remove); err != nil {
			return join(err, d.undoSteps(ctx, steps[:i]))
		}
		d.kernel.AwaitPackets(ctx)
	}
	return nil
}

func (d *Driver) undoSteps(ctx context.Context, steps []datapath.Step) error {
	ctx, cancel := cleanup(ctx)
	defer cancel()
	for _, step := range slices.Backward(steps) {
		if err := d.kernel.Exchange(ctx, step.Remove, step.Add); err != nil {
			return err
		}
		d.kernel.AwaitPackets(ctx)
	}
	return nil
}
