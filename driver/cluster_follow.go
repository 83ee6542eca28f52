package driver

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// networkByVNI returns the ID of the network with the VNI, or "".
func (d *Driver) networkByVNI(vni uint32) (id string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, n := range d.networks {
		if n.rec.VNI == vni && !n.deleting {
			id = n.rec.ID
		}
	}
	return id
}

// Follow makes the kernel match the current advertisements of other hosts for a network. It must
// not run concurrently with itself. The next call, or the next reconciliation, retries what failed.
func (d *Driver) Follow(ctx context.Context, vni uint32) error {
	id := d.networkByVNI(vni)
	err := d.applyPolicy(ctx, id, nil, true)
	n, unlock := d.find(id)
	if n == nil {
		return nil
	}
	if err == nil {
		err = d.followRemote(ctx, n)
	}
	unlock()
	return join(err, d.updateServicePorts(ctx, n))
}

// errBehind tells the caller to call Follow: this change was applied, but the kernel refused an earlier one.
var errBehind = errors.New("an earlier change has not been applied")

// FollowSome is Follow for single endpoints that were added, changed or removed. now has their entries, and gone the
// keys of the entries to remove. who has their policy parties by address, with a zero Party for each removed endpoint.
// All other entries stay.
func (d *Driver) FollowSome(ctx context.Context, vni uint32, now, gone datapath.State, who map[netip.Addr]policy.Party) error {
	id := d.networkByVNI(vni)
	if err := d.applyPolicy(ctx, id, who, false); err != nil {
		return err
	}
	n, unlock := d.find(id)
	if n == nil {
		return nil
	}
	defer unlock()
	d.mu.Lock()
	want, add, drop := n.followed.Replace(now, gone)
	behind := n.behind
	if n.behind = true; behind {
		n.remote, _, _ = n.remote.Replace(now, gone)
	} else {
		n.remote = want
	}
	d.mu.Unlock()
	if err := d.changeRemote(ctx, n, add, drop); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if n.followed, n.behind = want, behind; behind {
		return errBehind
	}
	return nil
}

// changeRemote changes entries for other hosts in the kernel.
func (d *Driver) changeRemote(ctx context.Context, n *network, add, drop datapath.State) error {
	if err := d.ensureAny(ctx, add); err != nil {
		return fmt.Errorf("network %s: add entries for other hosts: %w", record.Short(n.rec.ID), err)
	}
	if err := d.removeAny(ctx, drop); err != nil {
		return fmt.Errorf("network %s: remove entries for other hosts: %w", record.Short(n.rec.ID), err)
	}
	return nil
}

// followRemote makes the kernel's entries for other hosts match the cluster's. The network is locked for reading.
func (d *Driver) followRemote(ctx context.Context, n *network) error {
	want := d.cluster.Remote(n.rec)
	d.mu.Lock()
	have := n.followed
	n.remote, n.behind = want, true
	keep := want
	keep.Elements = slices.Concat(want.Elements, d.membersLocked(n), d.commonLocked(have).Elements)
	d.mu.Unlock()
	add := want.Minus(have)
	add.Forward4 = false // the first containers or the next reconciliation turn it on, after the engine (docs/design/firewall.md)
	drop := have.Without(keep)
	drop.Elements = append(drop.Elements, datapath.Ended(have.Elements, keep.Elements)...)
	if err := d.changeRemote(ctx, n, add, drop); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	n.followed, n.behind = want, false
	return nil
}

// membersLocked returns the elements that other networks need to reach other hosts. Several
// networks may share one. d.mu is held.
func (d *Driver) membersLocked(except *network) (list []datapath.Element) {
	for _, o := range d.networks {
		if o != except && !o.deleting {
			list = append(list, o.remote.Elements...)
		}
	}
	return list
}

// restoreSharedElements restores elements that were removed with a network, if another network has come
// to need them since the removal was decided.
func (d *Driver) restoreSharedElements(ctx context.Context, gone *network, dropped datapath.State) error {
	d.mu.Lock()
	wanted := d.membersLocked(gone)
	d.mu.Unlock()
	again := datapath.State{Elements: filter(wanted, func(e datapath.Element) bool { return slices.Contains(dropped.Elements, e) })}
	return d.ensureAny(ctx, again)
}
