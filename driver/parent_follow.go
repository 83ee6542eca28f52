package driver

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/weftnet/weft/driver/conflict"
	"github.com/weftnet/weft/driver/internal/parent"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/supervise"
)

// lanLinkLocked returns the link that leads to the network's LAN, or "". Traits.LAN keeps the name that the user gave,
// because the IPAM knows the LAN by it.
// The caller holds n.mu or d.mu.
func (n *network) lanLinkLocked() string {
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
	h := d.hostLinks(ctx)
	for _, n := range d.networksOnParents() {
		rec, at, failure := d.followParent(ctx, n, h)
		if failure == nil && d.lockNetwork(n, n.mu.RLocker()) {
			failure = d.identifyParentLocked(ctx, n, h)
			d.noteParentOfLoadedLocked(n)
			n.mu.RUnlock()
			n.noteParentAddresses(rec, at.Link)
		}
		err = join(err, failure)
	}
	return err
}

// followParentsBeside lets the networks that have a subnet of rec on another parent follow theirs: it may be the same
// link, renamed a moment ago. No lock is held.
func (d *Driver) followParentsBeside(ctx context.Context, rec record.Network) {
	for _, n := range d.networksOnParents() {
		d.mu.Lock()
		other := n.rec
		d.mu.Unlock()
		sharesSubnet := slices.ContainsFunc(rec.Subnets, func(s record.Subnet) bool {
			_, ok := other.Subnet(s.Pool.Addr())
			return ok
		})
		if sharesSubnet && other.Parent() != rec.Options.Parent {
			_, _ = d.requireParent(ctx, n) // If it cannot follow, the new network is refused for the overlap.
		}
	}
}

// locateParent returns a network's record, and where its parent is now. It changes nothing.
func (d *Driver) locateParent(ctx context.Context, n *network, h parent.HostLinks) (record.Network, parent.Location, error) {
	d.mu.Lock()
	rec, id := n.rec, n.parentID
	d.mu.Unlock()
	at, err := parent.Locate(ctx, h, rec, id, n.inUse.Load())
	return rec, at, err
}

// requireParent lets a network follow its parent, and returns an error if that takes no containers. No lock is held.
func (d *Driver) requireParent(ctx context.Context, n *network) (record.Network, error) {
	rec, at, err := d.followParent(ctx, n, d.hostLinks(ctx))
	return rec, cmp.Or(err, at.Err())
}

// explainByParent returns an error that says what has changed if the network's parent is unusable, and else failure.
func (d *Driver) explainByParent(ctx context.Context, n *network, failure error) error {
	if !n.traits.Parent {
		return failure
	}
	_, at, err := d.locateParent(ctx, n, d.hostLinks(ctx))
	return cmp.Or(at.Err(), join(failure, err))
}

// followParent moves a network to the link that has replaced its parent, if any. It returns the record and the parent
// after that. No lock is held.
func (d *Driver) followParent(ctx context.Context, n *network, h parent.HostLinks) (record.Network, parent.Location, error) {
	rec, at, err := d.locateParent(ctx, n, h)
	if err != nil {
		return rec, at, err
	}
	if parent.InIPv4Subnet(rec, at.Link) {
		n.hostWasOnLink.Store(true)
	}
	if at.Cause == "" {
		n.linkUnseen.Store(false)
	}
	if at.Lowest == "" || at.Lowest == rec.Parents[0].Name {
		n.wrongParent.Store(at.NameTaken)
		return rec, at, nil
	}
	d.change.Lock()
	defer d.change.Unlock()
	if !d.lockNetwork(n, &n.mu) {
		return rec, at, nil
	}
	defer n.mu.Unlock()
	if !slices.Equal(n.rec.Parents, rec.Parents) { // Another call has moved the network meanwhile.
		return n.rec, at, nil
	}
	err = d.moveToParentLocked(ctx, n, at.Lowest)
	n.wrongParent.Store(err != nil && !n.inUse.Load()) // The links of running containers are on the right parent.
	if err == nil {
		err = d.identifyParentLocked(ctx, n, h)
	}
	return n.rec, at, err
}

// moveToParentLocked records another parent, or trunk of its VLAN.
// The caller holds d.change, and n.mu for writing.
func (d *Driver) moveToParentLocked(ctx context.Context, n *network, name string) error {
	rec, old := n.rec, n.rec.Parents[0].Name
	rec.Parents = slices.Clone(rec.Parents)
	rec.Parents[0].Name = name
	if parent.OnOwnVLAN(rec) {
		rec.Parents[1].Lower = name
	}
	for _, o := range d.networks {
		if o == n || o.deleting || o.rec.Parent() == n.rec.Parent() { // A network on the same parent follows too.
			continue
		}
		if err := conflict.Between(d.backends, rec, o.rec); err != nil {
			return fmt.Errorf("%s has replaced parent %s: %w", name, old, err)
		}
	}
	before := datapath.State{Elements: n.state.Elements}
	if err := d.saveNetworkLocked(ctx, n, rec); err != nil {
		return err
	}
	if outdated := before.Minus(n.state).Elements; len(outdated) > 0 { // The firewall knows the parent by its name.
		if err := d.kernel.Exchange(ctx, n.state.Elements, outdated); err != nil {
			d.log.WithError(err).Debug("the parent's name in the firewall is left to the next repair")
		}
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
	endpoints := n.holdingLocked()
	d.mu.Unlock()
	rec, at, err := d.locateParent(ctx, n, d.hostLinks(ctx))
	if err != nil {
		return err
	}
	link, cause, remedy := at.Link, at.Cause, at.Remedy
	if link.Name != "" {
		s.Link = link.Name
	}
	s.Check(n.traits, link, link.Name != "")
	joinedOnLink := slices.ContainsFunc(endpoints, func(e record.Endpoint) bool { return slices.ContainsFunc(e.Host, netip.Addr.Is4) })
	if cause == "" && s.Warning == "" && !n.traits.Routed && (joinedOnLink || n.hostWasOnLink.Load()) {
		cause, remedy = parent.Renumbered(rec, link)
		s.Renumbered = cause != ""
	}
	if cause != "" {
		s.Warning, s.Remedy = cause, remedy
	}
	return nil
}

const (
	// bootTime is how long after the plugin's start the host may still be setting up its links.
	bootTime = 2 * time.Minute
	// linkWaitTime is how long after the first wait for a missing link all such waits end.
	//
	// The engine's API is blocked until it has tried to start every container.
	linkWaitTime = 45 * time.Second
	// linkPoll is the interval between searches for a missing link.
	linkPoll = 100 * time.Millisecond
	// endpointTime is the part of a call's time that is reserved for creating the endpoint.
	endpointTime = 3 * time.Second
)

// awaitLink waits for a parent or existing bridge that has been missing since the plugin started, as long as the call's
// deadline allows: the engine starts each container only once at boot. But it serves no client until it has tried
// them all, one after the other, so all calls share linkWaitTime. No lock is held.
//
// Upstream: Docker 29.6.0: daemon/daemon.go, restore.
func (d *Driver) awaitLink(ctx context.Context, n *network) {
	deadline, bounded := ctx.Deadline()
	if !bounded || d.now().Sub(d.started) > bootTime {
		return
	}
	if !d.linkIsLate(ctx, n) || !d.hasLinkWaitTime() {
		return
	}
	d.log.WithField("network", n.id).Info("waiting for the network's parent or bridge")
	for time.Until(deadline) > endpointTime && d.hasLinkWaitTime() && d.linkIsLate(ctx, n) {
		if !supervise.Sleep(ctx, linkPoll) {
			return
		}
	}
}

// MayAwaitLink reports whether a DHCP request may wait for the missing link that the IPAM knows by the name lan. It
// shares linkWaitTime during the boot, and for as long as a parent has been missing since then.
func (d *Driver) MayAwaitLink(ctx context.Context, lan string) bool {
	booting := d.now().Sub(d.started) <= bootTime
	isLate := func(n *network) bool { return n.traits.LAN == lan && d.linkIsLate(ctx, n) }
	if booting || slices.ContainsFunc(d.networksOnParents(), isLate) {
		return d.hasLinkWaitTime()
	}
	return true
}

// hasLinkWaitTime reports whether some of linkWaitTime is left. The first call starts that time.
func (d *Driver) hasLinkWaitTime() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.linkDeadline.IsZero() {
		d.linkDeadline = d.now().Add(linkWaitTime)
	}
	return d.now().Before(d.linkDeadline)
}

// linkIsLate reports whether a network still lacks its parent or existing bridge. A failed query ends the wait.
func (d *Driver) linkIsLate(ctx context.Context, n *network) bool {
	if !n.linkUnseen.Load() {
		return false
	}
	if n.traits.Parent {
		_, at, err := d.locateParent(ctx, n, d.hostLinks(ctx))
		return err == nil && at.Cause != ""
	}
	present, err := d.lan.Present(n.traits.LAN)
	if present {
		n.linkUnseen.Store(false)
	}
	return err == nil && !present
}
