package driver

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// Reconcile makes the kernel match the records and returns a line for each repair. It never
// recreates a link whose other end was in a container: that end is gone too.
func (d *Driver) Reconcile(ctx context.Context) (changed []string, err error) {
	return d.reconcile(ctx, &pass{d: d})
}

func (d *Driver) reconcile(ctx context.Context, p *pass) ([]string, error) {
	d.returnIPv6PortsOfRemovedEndpoints(ctx)
	unfollowed := d.followOnLinkPrefixes(ctx)
	d.updateAllSiblings(ctx)
	unfollowed = join(unfollowed, d.followParents(ctx))
	p.readdressed = d.takeReaddressed()
	searchLimit := searchTime
	if p.starting {
		searchLimit = searchTimeAtStart
	}
	p.nowhere = d.findLostLinks(ctx, searchLimit) // The search in containers must precede reading the host's links.
	idle, err := p.idle(ctx)
	if err == nil {
		d.kernel.FollowPolicyRouting(ctx)
	}
	p.postponed = err == nil && !idle && p.mayBackOff && d.backsOff(p.found)
	if err == nil && !idle && !p.postponed {
		err = p.repair(ctx)
	}
	if p.nowhere != nil && err == nil && !p.starting { // A starting engine has yet to end the containers of its last run.
		d.searchedLinks.Store(true)
	}
	err = join(err, unfollowed, d.syncAllHostAccess(ctx), d.markAllOnLink(ctx))
	err = join(err, p.bridges(ctx), d.kernel.LiftGuard(ctx, d.forwards))
	if p.postponed { // The status keeps the result of the last repair.
		return nil, err
	}
	verb, log := "repaired", d.log.Warn
	logged := p.lines
	if p.starting {
		verb, log = "restored", d.log.Info
		logged = summarizeElements(p.lines)
	}
	for _, line := range logged {
		log(verb + ": " + line)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if !p.starting {
		d.repairs.add(d.now(), p.lines, p.found.objects)
	}
	d.drift.Checked, d.drift.Error = d.now().UTC(), ""
	if err != nil {
		d.drift.Error = err.Error()
	}
	if len(p.lines) > 0 {
		d.drift.Repaired, d.drift.RepairedAt = p.lines, d.drift.Checked
		if !p.starting {
			d.drift.Repairs += uint64(len(p.lines))
		}
	}
	return p.lines, err
}

// pass is one run of reconcile.
type pass struct {
	d        *Driver
	starting bool
	nowhere  map[string]bool // The field nowhere has the names of the sub-interfaces that are in no namespace.
	lines    []string        // lines has a line for each change.
	// readdressed has the networks whose parent has other addresses than in the last pass.
	readdressed map[*network]bool
	found       findings // found has the differences that call for a repair.
	// mayBackOff lets the pass leave an endless repair to the periodic one, and postponed is set if it did.
	mayBackOff, postponed bool
}

func (p *pass) report(format string, args ...any) {
	p.lines = append(p.lines, fmt.Sprintf(format, args...))
}

// repair blocks all calls, compares the kernel with the records again, and corrects the differences.
func (p *pass) repair(ctx context.Context) error {
	d := p.d
	d.change.Lock()
	defer d.change.Unlock()
	for _, n := range d.networks { // Holding d.change keeps d.networks from changing.
		n.mu.Lock()
		defer n.mu.Unlock()
	}
	have, err := d.kernel.Owned(ctx)
	if err != nil {
		return err
	}
	for _, w := range d.abandonedEndpoints(have) {
		why := "it was never joined"
		switch {
		case w.e.rec.Left && w.e.linkLost:
			why = "its link is gone; if the container runs, restart it"
		case w.e.rec.Left:
			why = "its deletion was interrupted"
		case w.e.rec.Joined: // The joined endpoint's link is back on the host.
			why = "its container ended while the plugin was stopped"
		case w.e.loaded && !w.n.traits.Parent && w.n.place(have, w.e.rec) == nowhere:
			why = "its link was gone when the plugin started; if the container runs, restart it"
		}
		w.logLocked(d).Warn("forgotten: " + why)
		d.markDeletingLocked(w.e)
		p.report("endpoint %s of network %s: forgotten, %s", record.Short(w.e.rec.ID), record.Short(w.n.rec.ID), why)
	}
	for _, w := range p.lostEndpoints(have) {
		p.markLinkLostLocked(w)
	}
	err = d.finishAllLocked(ctx)
	d.mu.Lock()
	d.refreshPolicyTablesLocked()
	d.mu.Unlock()
	if have, err2 := d.kernel.Owned(ctx); err2 != nil {
		err = join(err, err2)
	} else {
		err = join(err, p.applyLocked(ctx, have))
	}
	return join(err, d.saveAllLocked(ctx))
}

// finishAllLocked completes deletions that failed.
// The caller holds d.change, and every n.mu for writing.
func (d *Driver) finishAllLocked(ctx context.Context) (err error) {
	for _, n := range slices.Collect(maps.Values(d.networks)) {
		if n.deleting {
			err = join(err, d.removeNetworkLocked(ctx, n))
			continue
		}
		list := slices.DeleteFunc(slices.Collect(maps.Values(n.endpoints)), func(e *endpoint) bool { return !e.deleting })
		if d.removeEndpointsLocked(ctx, n, list...) == nil {
			continue
		}
		for _, e := range list { // Retry one by one, so that only the failing endpoints stay.
			err = join(err, d.removeEndpointsLocked(ctx, n, e))
		}
	}
	return err
}

// saveAllLocked writes records whose last write failed.
// The caller holds d.change, and every n.mu for writing.
func (d *Driver) saveAllLocked(ctx context.Context) (err error) {
	for _, n := range d.networks {
		for _, e := range n.endpoints {
			if e.unsaved && !e.deleting {
				err = join(err, d.saveEndpointLocked(ctx, e, e.rec))
			}
		}
	}
	return err
}

// applyLocked changes the kernel from its current state, have, to the wanted state.
// The caller holds d.change, and every n.mu for writing.
func (p *pass) applyLocked(ctx context.Context, have datapath.State) error {
	d := p.d
	diff := p.compare(have, d.wanted())
	for _, w := range diff.lost {
		p.markLinkLostLocked(w)
	}
	if len(diff.lost) > 0 {
		diff = p.compare(have, d.wanted())
	}
	left, rest := d.splitUnclaimed(diff.stray)
	diff.stray = rest
	updates, err := p.splitReaddressedLocked(ctx, &diff)
	// Remove an old value before adding the new one: a map of the firewall accepts no second
	// value for a key.
	err = join(err, p.finishPolicyChangesLocked(ctx, have, &diff))
	err = join(err, p.removeLocked(ctx, diff.stale))
	err = join(err, p.ensureLocked(ctx, diff.missing))
	err = join(err, p.applyReaddressedLocked(ctx, updates))
	err = join(err, p.holdUnclaimedLocked(ctx, &left))
	d.noteUnclaimedLocked(left)
	if d.restoring() {
		return err
	}
	return join(err, p.removeLocked(ctx, diff.stray))
}

// markLinkLostLocked marks an endpoint whose link is gone. Its published ports would lead nowhere, so repair removes
// them. The record stays until the engine deletes the endpoint, or abandonedEndpoints finds that the engine never will.
// The caller holds d.change, and every n.mu for writing.
func (p *pass) markLinkLostLocked(w wanted) {
	link := w.n.link(w.e.rec.ID)
	w.logLocked(p.d).Warnf("its link %s is gone, and with it the container's interface; disconnect and reconnect the container", link)
	p.report("endpoint %s of network %s: link %s is gone", record.Short(w.e.rec.ID), record.Short(w.n.rec.ID), link)
	p.d.mu.Lock()
	w.e.loseLinkLocked()
	p.d.mu.Unlock()
	p.d.advertiseEndpoint(w.n, w.e)
}

// ensureLocked adds missing objects in one call. If that fails, it adds each network, endpoint and published port
// separately, so that only the failing ones are left out.
// The caller holds d.change, and every n.mu for writing.
func (p *pass) ensureLocked(ctx context.Context, missing []wanted) (err error) {
	all := objectsOf(missing)
	if all.Empty() {
		return nil
	}
	lines, err := p.d.kernel.Ensure(ctx, all)
	if err == nil {
		p.lines = append(p.lines, lines...)
		return nil
	}
	err = nil
	for _, w := range missing {
		lines, e := p.d.ensureEachPort(ctx, w.state)
		p.lines = append(p.lines, lines...)
		if e != nil {
			err = join(err, fmt.Errorf("%s: %w", w, e))
		}
	}
	return err
}

// removeLocked removes unwanted objects, and reports each.
// The caller holds d.change, and every n.mu for writing.
func (p *pass) removeLocked(ctx context.Context, s datapath.State) error {
	if s.Empty() {
		return nil
	}
	err := p.d.kernel.Remove(ctx, s)
	if err == nil {
		for line := range strings.SplitSeq(strings.TrimSpace(s.String()), "\n") {
			p.report("not wanted, removed: %s", line)
		}
	}
	return err
}

// bridges checks that the bridges and parents that weft did not create still exist. It calls Ensure, because no other
// call reports that such a link is missing. Run logs a missing link once.
func (p *pass) bridges(ctx context.Context) (err error) {
	seen := map[string]bool{}
	for _, w := range p.d.wanted() {
		for _, one := range w.state.Existing() {
			key := one.String()
			if seen[key] {
				continue
			}
			seen[key] = true
			if _, e := p.d.kernel.Ensure(ctx, one); e != nil {
				err = join(err, fmt.Errorf("%s: %w", w, e))
			}
		}
	}
	return err
}
