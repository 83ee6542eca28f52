package storedpolicy

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/clock"
	"github.com/weftnet/weft/internal/swarm"
)

// This file keeps a stored policy equal to that of its network.

// Take gives a new network the policy that it names, or that it had on this node of a swarm, unless its own is later.
func (t *Table) Take(n *record.Network) error {
	name := n.Options.PolicyName
	if swarm.IsNetwork(n.ID) {
		name = swarmPrefix + n.ID
	}
	e, found := t.get(name)
	if !found || e.Set <= n.PolicySet {
		return nil
	}
	c, err := e.change(name)
	if err == nil {
		n.ChangePolicy(c)
	}
	return err
}

// Complete adds to a loaded network what only its stored policy has. That is written first, so after a crash it can also
// be the later one.
func (t *Table) Complete(n *record.Network) error {
	x, found := t.of(n.ID)
	if !found || n.Pending || x.Set < n.PolicySet {
		return nil
	}
	c, err := x.change(x.name)
	if err != nil {
		return err
	}
	if c.Set > n.PolicySet {
		n.ChangePolicy(c)
	}
	n.PolicyStoredAs, n.PolicyProject = c.Name, c.Project
	return nil
}

// of returns the entry of a network. A crash can leave two, of which the later one counts.
func (t *Table) of(id string) (x named, found bool) {
	list := t.matching(func(x named) bool { return x.Network == id })
	if len(list) == 0 {
		return x, false
	}
	return slices.MaxFunc(list, func(a, b named) int { return cmp.Compare(a.Set, b.Set) }), true
}

// Holder returns the ID of the network that has a policy, or "". Docker may have removed it.
func (t *Table) Holder(name string) string {
	e, _ := t.get(name)
	if !e.Removed.IsZero() {
		return ""
	}
	return e.Network
}

// ChooseName decides what a network's policy is stored under, and sets n.PolicyStoredAs. That field may have a wish: the
// network's name on this host if local is set, or else on another.
func (t *Table) ChooseName(n *record.Network, local bool) {
	before, _ := t.of(n.ID)
	if before.Unnamed != nil {
		n.PolicyProject = cmp.Or(n.PolicyProject, before.Unnamed.Project)
	}
	switch {
	case swarm.IsNetwork(n.ID) && n.PolicySet != 0:
		n.PolicyStoredAs, n.PolicyProject = swarmPrefix+n.ID, ""
	case !n.PolicyByCommand():
		n.PolicyStoredAs, n.PolicyProject = "", ""
	case n.Options.PolicyName != "":
		n.PolicyStoredAs, n.PolicyProject = n.Options.PolicyName, ""
	case !local && before.name != "" && before.name != standInName(n.ID, n.Options.VNI):
		n.PolicyStoredAs = before.name
	case !t.isFree(n.PolicyStoredAs, *n, local):
		n.PolicyStoredAs = cmp.Or(before.name, standInName(n.ID, n.Options.VNI))
	}
}

// isFree reports whether a network without policy_name may store its policy under a name. It must not replace a policy
// that another network names. A name from another host may mean something else here, unless the VNI is the same.
func (t *Table) isFree(name string, n record.Network, local bool) bool {
	if _, err := record.ParsePolicyName(name); err != nil {
		return false
	}
	e, found := t.get(name)
	switch {
	case !found, e.Network == n.ID:
		return true
	case e.Unnamed == nil:
		return t.Holder(name) == "" && e.VNI != 0 && e.VNI == n.Options.VNI
	}
	return local || e.VNI == n.Options.VNI
}

// standInName returns the name for the policy of a network whose own name is unknown or taken.
func standInName(id string, vni uint32) string {
	if vni != 0 {
		return fmt.Sprint("vni-", vni)
	}
	return record.Short(id)
}

// Keep stores the policy that a network is about to get, under the name from [Table.ChooseName]. origin is nil if Docker
// has not described the network. undo restores the earlier policy of that name.
func (t *Table) Keep(ctx context.Context, n Network, origin *Origin) (undo func(context.Context) error, err error) {
	name := n.PolicyStoredAs
	if name == "" {
		return func(context.Context) error { return nil }, nil
	}
	t.writing.Lock()
	defer t.writing.Unlock()
	before, existed := t.get(name)
	undo = func(ctx context.Context) error {
		t.writing.Lock()
		defer t.writing.Unlock()
		if existed {
			return t.saveLocked(ctx, name, before)
		}
		return t.deleteLocked(ctx, name)
	}
	return undo, t.saveLocked(ctx, name, t.entryFor(n, origin))
}

func (t *Table) entryFor(n Network, origin *Origin) entry {
	e := entry{Policy: n.Options.Policy.String(), Set: n.PolicySet, Released: n.PolicyReleased, Network: n.ID, VNI: n.Options.VNI}
	if n.Options.PolicyName != "" || swarm.IsNetwork(n.ID) {
		return e
	}
	e.Unnamed = &unnamed{Project: n.PolicyProject, Place: n.place()}
	if before, _ := t.of(n.ID); before.Unnamed != nil {
		e.Removed = before.Removed
		e.Unnamed.Origin, e.Unnamed.Successors = before.Unnamed.Origin, before.Unnamed.Successors
	}
	if origin != nil { // Docker has the network.
		e.Removed = time.Time{}
		e.Unnamed.Origin, e.Unnamed.Successors = *origin, nil
	}
	return e
}

// DropReplaced deletes what a network's policy has made obsolete: its own under another name, and an earlier one that
// waits for its VNI.
func (t *Table) DropReplaced(ctx context.Context, n record.Network) error {
	t.writing.Lock()
	defer t.writing.Unlock()
	isReplaced := func(x named) bool {
		sameOverlay := x.VNI != 0 && x.VNI == n.Options.VNI && x.Set <= n.PolicySet
		return x.name != n.PolicyStoredAs && x.Unnamed != nil && (x.Network == n.ID || sameOverlay)
	}
	for _, x := range t.matching(isReplaced) {
		if err := t.deleteLocked(ctx, x.name); err != nil {
			return err
		}
	}
	return nil
}

// HandOver gives a network without policy_name the stored policy of those that `weft network update` has removed for it.
// It returns that policy's name, or "".
func (t *Table) HandOver(ctx context.Context, predecessors []string, id string) (string, error) {
	t.writing.Lock()
	defer t.writing.Unlock()
	list := t.matching(func(x named) bool { return slices.Contains(predecessors, x.Network) })
	if len(list) == 0 {
		return "", nil
	}
	x := list[0]
	if x.Unnamed == nil { // The update has removed policy_name. It refuses the networks of Compose.
		x.Unnamed = &unnamed{HandMade: true}
	}
	x.Network = id
	return x.name, t.saveLocked(ctx, x.name, x.inUse())
}

// NoteRemoved records that a network is being removed. It may be repeated.
func (t *Table) NoteRemoved(ctx context.Context, id string) error {
	t.writing.Lock()
	defer t.writing.Unlock()
	for _, x := range t.matching(func(x named) bool { return x.Network == id && x.Removed.IsZero() }) {
		x.Removed = t.now().UTC()
		if left := t.leftBySwarm(); x.Unnamed == nil && len(left) > 0 { // Their order counts, also if the date is set back.
			x.Removed = clock.NotBefore(x.Removed, left[0].Removed)
		}
		if err := t.saveLocked(ctx, x.name, x.entry); err != nil {
			return err
		}
	}
	return t.pruneLocked(ctx)
}
