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
	d.recorder.Wake()
	if err := d.followRouted(ctx, vni); err != nil {
		return err
	}
	id := d.networkByVNI(vni)
	err := d.applyPolicy(ctx, id, nil, true)
	n, unlock := d.find(id)
	if n == nil {
		return nil
	}
	if err == nil {
		err = d.followRemoteLocked(ctx, n)
	}
	unlock()
	return join(err, d.updateServicePorts(ctx, n))
}

// errBehind tells the caller of FollowSome to call Follow: this change was applied, but the kernel refused an earlier
// change.
var errBehind = errors.New("an earlier change has not been applied")

// FollowSome is Follow for single remote endpoints that were added, changed or removed. The argument now has their
// current entries, and gone has the keys of the entries to remove. The argument parties has their policy parties by
// address, with a zero Party for each removed endpoint. All other entries stay.
func (d *Driver) FollowSome(ctx context.Context, vni uint32, now, gone datapath.State, parties map[netip.Addr]policy.Party) error {
	d.recorder.Wake()
	id := d.networkByVNI(vni)
	if err := d.applyPolicy(ctx, id, parties, false); err != nil {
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
	n.behind = true
	if behind {
		n.remote, _, _ = n.remote.Replace(now, gone)
	} else {
		n.remote = want
	}
	d.mu.Unlock()
	if err := d.changeRemoteLocked(ctx, n, add, drop); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	n.followed, n.behind = want, behind
	if behind {
		return errBehind
	}
	return nil
}

// changeRemoteLocked adds and removes the kernel's entries that lead to other hosts.
// The caller holds n.mu.
func (d *Driver) changeRemoteLocked(ctx context.Context, n *network, add, drop datapath.State) error {
	if err := d.ensureAny(ctx, add); err != nil {
		return fmt.Errorf("network %s: add entries for other hosts: %w", record.Short(n.rec.ID), err)
	}
	if err := d.removeAny(ctx, drop); err != nil {
		return fmt.Errorf("network %s: remove entries for other hosts: %w", record.Short(n.rec.ID), err)
	}
	return nil
}

// followRemoteLocked makes the kernel's entries for other hosts match the cluster's.
// The caller holds n.mu.
func (d *Driver) followRemoteLocked(ctx context.Context, n *network) error {
	want := d.cluster.Remote(n.rec)
	d.mu.Lock()
	have := n.followed
	n.remote, n.behind = want, true
	keep := want
	keep.Elements = slices.Concat(want.Elements, d.peerElementsLocked(n), d.commonLocked(have).Elements)
	d.mu.Unlock()
	add := want.Minus(have)
	// The engine must turn IP forwarding on before weft does (docs/design/firewall.md). So weft does not turn it on
	// here, but when the first container starts or at the next reconciliation.
	add.Forward4 = false
	drop := have.Without(keep)
	drop.Elements = append(drop.Elements, datapath.Ended(have.Elements, keep.Elements)...)
	if err := d.changeRemoteLocked(ctx, n, add, drop); err != nil {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	n.followed, n.behind = want, false
	return nil
}

// peerElementsLocked returns the nftables set elements that the networks need to reach other hosts, leaving out the
// network in the argument except. Several networks may share an element.
// The caller holds d.mu.
func (d *Driver) peerElementsLocked(except *network) (list []datapath.Element) {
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
	wanted := d.peerElementsLocked(gone)
	d.mu.Unlock()
	again := datapath.State{Elements: filter(wanted, func(e datapath.Element) bool { return slices.Contains(dropped.Elements, e) })}
	return d.ensureAny(ctx, again)
}
