package driver

import (
	"context"
	"fmt"
	"slices"

	"github.com/weftnet/weft/driver/internal/unclaimed"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// Unclaimed objects carry weft's mark and are in no record; weft leaves them unchanged. It writes a record before it
// creates an object, and deletes the record after the object. So unclaimed objects exist only if records were lost: the
// plugin was removed by force, or its disk failed. Containers may still use the objects, until the engine stops these
// containers or the user removes the objects.

// recordedObjects returns the objects that the records name, including those of networks being deleted.
func (d *Driver) recordedObjects() (list []unclaimed.Network) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, n := range d.networks {
		x := unclaimed.Network{VNI: n.rec.VNI, State: d.networkStateLocked(n),
			Links: []string{record.PeerEnd(n.rec.ID), record.OwnLink(n.rec.ID)}} // tryParentLocked and ensureHostInterface create these links.
		x.State.Add(n.remote)
		for _, s := range n.rec.Subnets {
			x.Subnets = append(x.Subnets, s.Pool)
		}
		for _, e := range n.endpoints {
			for _, a := range e.rec.Addrs {
				x.Addrs = append(x.Addrs, a.Addr())
			}
			x.Links = append(x.Links, record.HostEnd(e.rec.ID), record.PeerEnd(e.rec.ID))
		}
		list = append(list, x)
	}
	return list
}

// splitUnclaimed splits unwanted objects into those without a record, and the rest, which may be removed.
func (d *Driver) splitUnclaimed(stray datapath.State) (left, rest datapath.State) {
	if stray.Empty() {
		return left, stray
	}
	left, rest = unclaimed.Split(stray, d.recordedObjects())
	// An idle network's host sub-interface stays as long as the unclaimed routes through it.
	rest.Children = filter(rest.Children, func(c datapath.Child) bool { return !routesThrough(left, c.Name) })
	return left, rest
}

// knowsUnclaimed reports whether the driver already knows the unclaimed objects.
func (d *Driver) knowsUnclaimed(left datapath.State) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.unclaimed.String() == left.String()
}

// noteUnclaimedLocked records the unclaimed objects and logs new ones once.
// The caller holds d.change, and every n.mu for writing.
func (d *Driver) noteUnclaimedLocked(left datapath.State) {
	d.mu.Lock()
	before := d.unclaimed.Links()
	d.unclaimed = left
	d.mu.Unlock()
	d.reportUnclaimed()
	if n := left.Links(); n > before {
		d.log.Warnf("%d links are weft's and in no record: "+
			"the state was lost or is an older copy. Containers may use them, so they stay; "+
			"if Docker still has their networks, run `weft network restore` on the host", n)
	}
}

// reportUnclaimed reports to the cluster which networks have containers without a record.
func (d *Driver) reportUnclaimed() {
	all := d.recordedObjects()
	d.mu.Lock()
	shared := unclaimed.Shared(all, d.unclaimed)
	d.mu.Unlock()
	for _, n := range all {
		if n.VNI != 0 {
			d.cluster.ReportUnclaimed(n.VNI, slices.ContainsFunc(shared, func(o unclaimed.Network) bool { return o.VNI == n.VNI }))
		}
	}
}

// holdUnclaimedLocked reserves the published ports of containers without a record. When this process first sees such
// ports, the previous process had reserved them, so this is not a repair and is not logged.
// The caller holds d.change, and every n.mu for writing.
func (p *pass) holdUnclaimedLocked(ctx context.Context, left *datapath.State) error {
	list := unclaimed.Unheld(*left)
	if len(list) == 0 {
		return nil
	}
	lines, err := p.d.ensureEachPort(ctx, datapath.State{Sockets: list})
	if err != nil {
		err = fmt.Errorf("containers without records: %w", err)
	}
	left.Sockets = append(left.Sockets, filter(list, func(x datapath.Socket) bool {
		return slices.Contains(lines, x.String())
	})...)
	p.d.mu.Lock()
	defer p.d.mu.Unlock()
	if !p.starting && len(p.d.unclaimed.Elements) > 0 { // Ports in another release's firewall tables are invisible here, so skip the log.
		p.lines = append(p.lines, lines...)
	}
	return err
}

// dropUnclaimedLocked removes the unclaimed objects that belong to the links.
// The caller holds d.change.
func (d *Driver) dropUnclaimedLocked(ctx context.Context, links ...string) error {
	all := d.unclaimedObjects()
	mine := unclaimed.Of(all, links...)
	if mine.Empty() {
		return nil
	}
	if all.Minus(mine).Links() == 0 {
		mine = d.unneeded(all) // Objects that all links share are removed with the last link.
	}
	if err := d.kernel.Remove(ctx, mine); err != nil {
		return err
	}
	d.setUnclaimedLocked(all.Minus(mine))
	d.reportUnclaimed()
	return nil
}

// unclaimedObjects returns the unclaimed objects that the driver knows.
func (d *Driver) unclaimedObjects() datapath.State {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.unclaimed
}

// setUnclaimedLocked replaces the unclaimed objects that the driver knows.
// The caller holds d.change.
func (d *Driver) setUnclaimedLocked(s datapath.State) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.unclaimed = s
}

// unneeded returns the objects of s that no record needs.
func (d *Driver) unneeded(s datapath.State) datapath.State {
	return s.Without(objectsOf(d.wanted()))
}

// commonLocked returns the objects of s that belong to no single network and that containers without records need too.
// The caller holds d.mu.
func (d *Driver) commonLocked(s datapath.State) datapath.State {
	return datapath.State{
		Hook: s.Hook && d.unclaimed.Links() > 0,
		Elements: filter(s.Elements, func(e datapath.Element) bool {
			return (e.Set == datapath.SetTunnels || e.Set == datapath.SetMembers) &&
				slices.ContainsFunc(d.unclaimed.VXLANs, func(v datapath.VXLAN) bool { return v.Port == e.Port })
		}),
	}
}

// deleteUnclaimed removes the objects of an endpoint without a record, including a link that the
// engine has just moved back to the host and that no reconciliation has seen.
func (d *Driver) deleteUnclaimed(ctx context.Context, endpointID string) error {
	links := []string{record.HostEnd(endpointID), record.PeerEnd(endpointID)}
	d.mu.Lock()
	none := unclaimed.Of(d.unclaimed, links...).Empty()
	d.mu.Unlock()
	if !none {
		d.change.Lock()
		err := d.dropUnclaimedLocked(ctx, links...)
		d.change.Unlock()
		if err != nil {
			return err
		}
	}
	s := datapath.State{Veths: []datapath.Veth{{Name: record.HostEnd(endpointID)}}}
	for _, kind := range []string{record.ModeMacvlan, record.ModeIPvlan} {
		s.Children = append(s.Children, datapath.Child{Name: record.PeerEnd(endpointID), Kind: kind})
	}
	return d.kernel.Remove(ctx, s)
}

// checkUnclaimedUnused returns an error if running containers use unclaimed objects.
func (d *Driver) checkUnclaimedUnused(ctx context.Context, all datapath.State) error {
	const advice = "stop them, then run `docker network rm` for their networks: docs/troubleshooting.md, Lost records"
	if users := filter(all.Veths, func(v datapath.Veth) bool { return v.Peer == "" }); len(users) > 0 {
		return fmt.Errorf("forget unclaimed objects: running containers use %d of the links; %s", len(users), advice)
	}
	if len(all.Parents)+len(all.Children) == 0 {
		return nil
	}
	subs, err := d.kernel.AllSubInterfaces(ctx)
	if err != nil {
		return fmt.Errorf("find containers on the LAN: %w", err)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	var known []record.Endpoint
	for _, n := range d.networks {
		for _, e := range n.endpoints {
			known = append(known, e.rec)
		}
	}
	if _, err := record.LostLinks(known, subs); err != nil {
		return fmt.Errorf("forget unclaimed objects: running containers use them (%w); %s", err, advice)
	}
	return nil
}

// ForgetUnclaimed removes all objects without a record and returns a summary. It refuses while
// running containers use them.
func (d *Driver) ForgetUnclaimed(ctx context.Context) (string, error) {
	if _, err := d.Reconcile(ctx); err != nil {
		// Fail only if the kernel could not be read. Run and the status report the other errors of the reconciliation.
		if _, err := d.kernel.Owned(ctx); err != nil {
			return "", fmt.Errorf("read the kernel: %w", err)
		}
	}
	d.change.Lock()
	defer d.change.Unlock()
	all := d.unclaimedObjects()
	if all.Empty() {
		return "nothing is unclaimed", nil
	}
	if err := d.checkUnclaimedUnused(ctx, all); err != nil {
		return "", err
	}
	if err := d.kernel.Remove(ctx, d.unneeded(all)); err != nil {
		return "", err
	}
	d.setUnclaimedLocked(datapath.State{})
	d.reportUnclaimed()
	return fmt.Sprintf("removed %d links and their objects", all.Links()), nil
}
