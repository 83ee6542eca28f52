package kernel

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/sysctl"
)

// undoTimeout limits the cleanup after a failed Ensure. The cleanup runs even if the caller has
// given up.
const undoTimeout = 10 * time.Second

// Ensure makes everything in s exist as described, and returns a line for each change. On error, it
// removes exactly what it created in this call, and returns the error. Repairs of older objects
// stay, and so do forwarding and neighbor entries whose value it replaced.
//
// The order ensures that nothing is reachable too early. Rules that isolate networks come before
// their bridges, bridges before the containers' links, and a host port is held before it is
// translated. Forwarding (after its guard) and the hook come last, because they let packets
// through. They serve all networks and are not undone.
func (k *Kernel) Ensure(ctx context.Context, s datapath.State) ([]string, error) {
	var d datapath.Done
	err := k.ensure(ctx, s, &d)
	if err == nil {
		return d.Lines, nil
	}
	undo, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
	defer cancel()
	if e := k.undo(undo, d); e != nil {
		err = fmt.Errorf("%w (cleanup failed too: %w)", err, e)
	}
	return nil, err
}

func (k *Kernel) ensure(ctx context.Context, s datapath.State, d *datapath.Done) error {
	ports, rules := splitElements(s.Elements)
	forLAN := slices.ContainsFunc(rules, isHostSubInterface)
	if err := k.ensureElements(ctx, rules, d); err != nil {
		return err
	}
	if (len(s.Bridges) > 0 || forLAN) && !k.uplinksKnown() {
		if err := k.refreshUplinks(ctx); err != nil {
			return err
		}
	}
	if forLAN {
		if err := k.refreshClientLinks(ctx); err != nil {
			return err
		}
	}
	if err := k.links.Ensure(ctx, s, d); err != nil {
		return err
	}
	k.exempt(ctx, s, true)
	if err := k.neigh.Ensure(ctx, s, d); err != nil {
		return err
	}
	if err := k.fastPaths.Ensure(ctx, s.FastPaths, k.links.Index, d); err != nil {
		return err
	}
	if err := k.services.Ensure(ctx, s.ServicePorts, s.ServiceEntries, d); err != nil {
		return err
	}
	if err := k.returns.Ensure(ctx, s.ReturnPaths, d); err != nil {
		return err
	}
	if err := k.markers.Ensure(ctx, s.Markers, k.links.Index, d); err != nil {
		return err
	}
	if err := k.ovs.Ensure(ctx, s, d); err != nil {
		return err
	}
	if err := k.sockets.Ensure(ctx, s.Sockets, d); err != nil {
		return err
	}
	// Without return paths, refuse clients of remote containers: they would get no reply.
	remote := func(e datapath.Element) bool { return e.Set == datapath.SetRemotePorts }
	if slices.ContainsFunc(ports, remote) && !k.returns.Usable() {
		ports = slices.DeleteFunc(ports, remote)
	}
	if err := k.ensureElements(ctx, ports, d); err != nil {
		return err
	}
	if s.SourceMarks {
		if err := k.sysctl.HeedMarks(d); err != nil {
			return err
		}
	}
	if err := k.ensureForwarding(ctx, s.Forward4, s.Forward6, d); err != nil {
		return err
	}
	if s.Hook {
		lines, err := k.hook.Ensure(ctx)
		d.Lines = append(d.Lines, lines...)
		if err != nil {
			return err
		}
	}
	if s.Hook || forLAN {
		k.updateOnLinkRule(ctx)
	}
	return nil
}

// undo removes the objects and addresses that d lists as created.
func (k *Kernel) undo(ctx context.Context, d datapath.Done) error {
	err := k.Remove(ctx, d.Made)
	for _, a := range slices.Backward(d.Addrs) {
		err = errors.Join(err, k.links.DropAddress(a))
	}
	return err
}

// splitElements separates elements that open a host port from those that describe and protect networks.
func splitElements(all []datapath.Element) (ports, rules []datapath.Element) {
	for _, e := range all {
		switch e.Set {
		case datapath.SetPublished, datapath.SetExposed, datapath.SetTrusted, datapath.SetRemotePorts, datapath.SetRelay:
			ports = append(ports, e)
		default:
			rules = append(rules, e)
		}
	}
	return ports, rules
}

func (k *Kernel) ensureElements(ctx context.Context, list []datapath.Element, d *datapath.Done) error {
	if len(list) == 0 {
		return nil
	}
	lines, err := k.firewall.Add(ctx, list)
	if err != nil {
		return err
	}
	d.Lines = append(d.Lines, lines...)
	if len(lines) == 0 {
		return nil
	}
	added := make(map[string]bool, len(lines))
	for _, l := range lines {
		added[l] = true
	}
	var made []datapath.Element
	for _, e := range list {
		if added[e.String()] {
			made = append(made, e)
		}
	}
	d.Made.Elements = append(d.Made.Elements, made...)
	k.flows.forget(ctx, made, nil, k.firewall.Elsewhere()...)
	return nil
}

// Remove deletes everything in s, in the reverse order of Ensure. Missing objects are success.
// After an error, it continues, and returns all errors. It leaves existing bridges and links
// without weft's group unchanged, except sub-interfaces that were in containers. Forwarding stays
// on.
func (k *Kernel) Remove(ctx context.Context, s datapath.State) error {
	ports, rules := splitElements(s.Elements)
	var errs []error
	if len(ports) > 0 {
		errs = append(errs, k.firewall.Remove(ctx, ports))
		k.flows.forget(ctx, nil, ports, k.firewall.Elsewhere()...)
	}
	for _, x := range s.Sockets {
		errs = append(errs, k.sockets.Release(ctx, x))
	}
	links := errors.Join(
		k.ovs.Remove(ctx, s.OVSPorts),
		k.markers.Remove(ctx, s.Markers),
		k.returns.Remove(ctx, s.ReturnPaths),
		k.services.Remove(ctx, s.ServicePorts, s.ServiceEntries),
		k.fastPaths.Remove(ctx, s.FastPaths),
		k.neigh.Remove(ctx, s),
		k.links.Remove(ctx, s),
	)
	errs = append(errs, links)
	if slices.ContainsFunc(s.Children, func(c datapath.Child) bool { return c.Stays }) {
		errs = append(errs, k.sourceFilters.Prune(ctx, k.Present))
	}
	// As long as one of the links exists, keep the firewall rules that protect it. The next Remove deletes both the
	// links and the rules.
	if len(rules) > 0 && links == nil {
		errs = append(errs, k.firewall.Remove(ctx, rules))
	}
	if links == nil {
		k.exempt(ctx, s, false)
	}
	if slices.ContainsFunc(rules, isHostSubInterface) {
		k.updateOnLinkRule(ctx)
	}
	if slices.ContainsFunc(rules, isDivertedPort) {
		errs = append(errs, k.FollowForeignPorts(ctx))
	}
	if s.Hook {
		_, err := k.hook.Remove(ctx)
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// forgetRestored deletes the conntrack entries that were created while weft's nftables table was missing.
func (k *Kernel) forgetRestored(els []datapath.Element) {
	remote := only(els, func(e datapath.Element) bool { return e.Set == datapath.SetRemotePorts })
	k.flows.forget(context.Background(), els, nil, remote...) //nolint:forbidigo // the cleanup outlives the call that rebuilt the table
}

// Renew replaces firewall tables of another version. It adds the elements of s in the same transaction, so that no
// packet passes the new rules without them.
func (k *Kernel) Renew(ctx context.Context, s datapath.State) error {
	k.updateOnLinkRule(ctx) // The new tables need the rule from their first packet on.
	if err := k.firewall.Renew(ctx, s.Elements); err != nil || len(s.Elements) > 0 {
		return err
	}
	if used, err := k.hasLinks(ctx); err != nil || used {
		return err // Containers whose records are lost keep the rules that fit their elements.
	}
	return k.firewall.RenewUnused(ctx)
}

// Kept returns the elements that the next change of the firewall tables will keep, even if the tables are damaged
// or of another version.
func (k *Kernel) Kept(ctx context.Context) ([]datapath.Element, error) { return k.firewall.Kept(ctx) }

// Owned reads back all objects that carry weft's mark, and the state of IP forwarding and of the hook. It returns
// held ports only after Ensure has adopted them, so that a reservation in progress is not mistaken for a leak.
//
// It also updates what follows other programs and is in no State: the sets of uplinks and of Docker's bridges, the
// FORWARD rules for established connections and for on-link devices, and those that iptables-restore has changed.
func (k *Kernel) Owned(ctx context.Context) (datapath.State, error) {
	var s datapath.State
	moves := k.moves.Load()
	bridgeChanges := k.exemptions.changes.Load()
	all, err := k.links.List(ctx)
	if err != nil {
		return datapath.State{}, fmt.Errorf("list links: %w", err)
	}
	if s, err = k.links.Owned(ctx, all); err != nil {
		return datapath.State{}, err
	}
	if err := k.neigh.Owned(ctx, &s); err != nil {
		return datapath.State{}, err
	}
	if s.Elements, err = k.firewall.Owned(ctx); err != nil {
		return datapath.State{}, err
	}
	s.NoFrames = !k.firewall.Frames()
	names := make(map[int]string, len(all))
	for _, l := range all {
		names[l.Index] = l.Name
	}
	list, can, err := k.fastPaths.Owned(ctx, names)
	if err != nil {
		return datapath.State{}, err
	}
	s.FastPaths, s.NoFastPaths = list, !can
	if s.ServicePorts, s.ServiceEntries, can, err = k.services.Owned(ctx); err != nil {
		return datapath.State{}, err
	}
	s.NoServices = !can
	if s.ReturnPaths, can, err = k.returns.Owned(ctx); err != nil {
		return datapath.State{}, err
	}
	s.NoReturns = !can
	if s.Markers, err = k.markers.Owned(ctx, names); err != nil {
		return datapath.State{}, err
	}
	k.ovs.Owned(ctx, &s)
	// Set the uplinks only after the firewall has been read: setting them repairs a damaged table, and the caller must
	// see and log the damage first.
	if err := k.setUplinks(ctx, all); err != nil {
		return datapath.State{}, err
	}
	if err := k.refreshClientLinks(ctx); err != nil {
		return datapath.State{}, err
	}
	if err := k.FollowForeignPorts(ctx); err != nil {
		return datapath.State{}, err
	}
	k.movesSeen.Store(moves)
	k.noteNetworks(s, bridgeChanges)
	s.Sockets = k.sockets.Owned()
	if s.Forward4, err = k.sysctl.On(sysctl.Forward4); err != nil {
		return datapath.State{}, err
	}
	if s.Forward6, err = k.sysctl.On(sysctl.Forward6); err != nil {
		return datapath.State{}, err
	}
	if len(s.Rules) > 0 {
		ignores, err := k.sysctl.IgnoresMarks()
		if err != nil {
			return datapath.State{}, err
		}
		s.SourceMarks = !ignores
	}
	if s.Hook, s.NoHook, err = k.hook.Present(ctx, k.firewall.Generation(ctx)); err != nil {
		return datapath.State{}, err
	}
	k.hook.PlaceEstablishedRule(ctx)
	k.updateOnLinkRule(ctx)
	return s, nil
}

// Exchange adds elements to the firewall and removes others in one transaction. Elements in both lists stay. The
// proxies then check their clients against the policies again.
func (k *Kernel) Exchange(ctx context.Context, add, remove []datapath.Element) error {
	if err := k.firewall.Exchange(ctx, add, remove); err != nil {
		return err
	}
	k.sockets.Recheck()
	return nil
}
