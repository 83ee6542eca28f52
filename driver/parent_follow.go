package driver

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/conflict"
	"github.com/weftnet/weft/driver/internal/parentchange"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/datapath"
)

// lanLink returns the link that leads to the network's LAN, or "". Traits.LAN keeps the name that the user gave, because
// the IPAM knows the LAN by it. The network is locked, or d.mu is held.
func (n *network) lanLink() string {
	if n.traits.Parent && n.traits.LAN != "" {
		return n.rec.Parent()
	}
	return n.traits.LAN
}

// networksOnParents returns the macvlan and ipvlan networks, not locked.
func (d *Driver) networksOnParents() (list []*network) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, n := range d.networks {
		if n.traits.Parent && !n.deleting {
			list = append(list, n)
		}
	}
	return list
}

// followParents lets all networks follow their parents, and the parents' addresses. No lock is held.
func (d *Driver) followParents(ctx context.Context) (err error) {
	for _, n := range d.networksOnParents() {
		rec, link, failure := d.followParent(ctx, n)
		if failure == nil {
			n.noteParentAddresses(rec, link)
		}
		err = join(err, failure)
	}
	return err
}

// explainByParent returns an error that says what has changed if the network's parent is unusable, and else failure.
// The network is locked.
func (d *Driver) explainByParent(ctx context.Context, n *network, failure error) error {
	if !n.traits.Parent {
		return failure
	}
	link, _, err := d.host.Link(ctx, n.rec.Parent())
	if err != nil {
		return join(failure, err)
	}
	cause, remedy, err := d.unusableParent(ctx, n.rec, link)
	if cause != "" {
		return fmt.Errorf("%s; %s", cause, remedy)
	}
	return join(failure, err)
}

// unusableParent says why a network's parent takes no containers, and what to do. Both are "" if it takes them.
func (d *Driver) unusableParent(ctx context.Context, rec record.Network, link datapath.LinkFacts) (cause, remedy string, err error) {
	if !parentchange.OnOwnVLAN(rec) {
		cause, remedy = parentchange.Unusable(rec, link)
		return cause, remedy, nil
	}
	trunk, err := parentchange.Trunk(ctx, d.host, rec)
	if err == nil && trunk == "" {
		cause, remedy = parentchange.MissingTrunk(rec)
	}
	return cause, remedy, err
}

// followParent moves a network to the link that has replaced its parent, if any. It returns the record and the parent
// after that. No lock is held.
func (d *Driver) followParent(ctx context.Context, n *network) (record.Network, datapath.LinkFacts, error) {
	d.mu.Lock()
	rec := n.rec
	d.mu.Unlock()
	link, err := parentchange.Locate(ctx, d.host, rec, n.inUse.Load())
	if parentchange.InIPv4Subnet(rec, link) {
		n.hostWasOnLink.Store(true)
	}
	lowest := link.Name
	if err == nil && parentchange.OnOwnVLAN(rec) {
		lowest, err = parentchange.Trunk(ctx, d.host, rec)
	}
	if err != nil || lowest == "" || lowest == rec.Parents[0].Name {
		return rec, link, err
	}
	d.change.Lock()
	defer d.change.Unlock()
	if !d.lockNetwork(n, &n.mu) {
		return rec, link, nil
	}
	defer n.mu.Unlock()
	if slices.Equal(n.rec.Parents, rec.Parents) { // Otherwise another call has moved the network meanwhile.
		err = d.moveToParent(ctx, n, lowest)
	}
	return n.rec, link, err
}

// moveToParent records another parent, or trunk of its VLAN. The caller holds d.change and the network's write lock.
func (d *Driver) moveToParent(ctx context.Context, n *network, name string) error {
	rec, old := n.rec, n.rec.Parents[0].Name
	rec.Parents = slices.Clone(rec.Parents)
	rec.Parents[0].Name = name
	if parentchange.OnOwnVLAN(rec) {
		rec.Parents[1].Lower = name
	}
	for _, o := range d.networks {
		if o == n || o.deleting {
			continue
		}
		if err := conflict.Between(d.backends, rec, o.rec); err != nil {
			return fmt.Errorf("%s has replaced parent %s: %w", name, old, err)
		}
	}
	if err := d.saveNetwork(ctx, n, rec); err != nil {
		return err
	}
	d.mu.Lock()
	clear(n.probed) // Probes on the old parent may not have reached the LAN.
	d.mu.Unlock()
	d.log.WithField("network", n.id).Infof("parent %s: using %s, which has replaced it", old, name)
	return nil
}

// describeParent adds the state of a network's parent to its status.
func (d *Driver) describeParent(ctx context.Context, n *network, s *status.Network) error {
	d.mu.Lock()
	rec, endpoints := n.rec, n.holding()
	d.mu.Unlock()
	link, err := parentchange.Locate(ctx, d.host, rec, n.inUse.Load())
	if err != nil {
		return err
	}
	if link.Name != "" {
		s.Link = link.Name
	}
	s.Check(n.traits, link, link.Name != "")
	cause, remedy, err := d.unusableParent(ctx, rec, link)
	if err != nil {
		return err
	}
	joinedOnLink := slices.ContainsFunc(endpoints, func(e record.Endpoint) bool { return slices.ContainsFunc(e.Host, netip.Addr.Is4) })
	if cause == "" && s.Warning == "" && !n.traits.Routed && (joinedOnLink || n.hostWasOnLink.Load()) {
		cause, remedy = parentchange.Renumbered(rec, link)
		s.Renumbered = cause != ""
	}
	if cause != "" {
		s.Warning, s.Remedy = cause, remedy
	}
	return nil
}
