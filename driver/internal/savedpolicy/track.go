package savedpolicy

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/clock"
	"github.com/weftnet/weft/internal/generatedname"
	"github.com/weftnet/weft/internal/lazyregexp"
	"github.com/weftnet/weft/internal/swarm"
)

// This file keeps the entry of a network from `weft policy set` until the network is removed.

// Description is what is known of a network besides its record. Every field may be empty.
type Description struct {
	Name, Project string
	SubnetsChosen bool                // no subnet is in a range from which another IPAM than weft's may choose
	Containers    map[string][]string // the IDs of all networks of each container name
}

// composeSuffix matches what tells the replicas and the one-off containers of a Compose service from each other.
var composeSuffix = lazyregexp.New(`[-_]([0-9]+|run[-_][0-9a-f]{12})$`)

// containerKey returns the name under which an entry has a container. All containers of a service of the network's
// Compose project have the same.
func (e entry) containerKey(name string) string {
	rest, inProject := strings.CutPrefix(name, e.Project)
	if e.Project == "" || !inProject || strings.IndexAny(rest, "-_") != 0 {
		return name
	}
	return composeSuffix().ReplaceAllString(name, "-N")
}

// Concerns reports whether [Table.Join] has anything to record for a container that joins a network.
func (t *Table) Concerns(n record.Network, name string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for key, e := range t.entries {
		_, member := e.Containers[e.containerKey(name)]
		if e.Removed == nil && (member || key == keyOf(n)) {
			return true
		}
	}
	return false
}

// Track begins or extends the entry of a network. The first call must come before the policy of the options is replaced.
func (t *Table) Track(ctx context.Context, all Networks, id string, d Description) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	n, exists := all[id]
	if !exists {
		return nil
	}
	e := t.entries[n.key()].clone()
	e.Fingerprint = t.fingerprintLocked(n)
	e.Name = cmp.Or(d.Name, e.Name)
	e.Project = cmp.Or(d.Project, e.Project)
	e.SubnetsChosen = e.SubnetsChosen || d.SubnetsChosen
	earlier := e.Containers
	e.Containers = map[string]container{}
	for name, c := range earlier { // The project may have been unknown.
		e.Containers[e.containerKey(name)] = c
	}
	for name, networks := range d.Containers {
		if slices.Contains(networks, id) {
			t.addContainerLocked(e, all, id, name, networks)
		}
	}
	return t.saveLocked(ctx, n.key(), e)
}

// Join records that a container is on some networks, in the entries of those that it is or was on.
func (t *Table) Join(ctx context.Context, all Networks, name string, networks []string) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	for key, e := range t.entries {
		_, member := e.Containers[e.containerKey(name)]
		if !all.has(key) || !member && !slices.Contains(networks, idOf(key)) {
			continue
		}
		e = e.clone()
		t.addContainerLocked(e, all, idOf(key), name, networks)
		if err := t.saveLocked(ctx, key, e); err != nil {
			return err
		}
	}
	return nil
}

// addContainerLocked adds a container and its other networks to e, a clone of the entry of network id.
// The caller holds t.mu.
func (t *Table) addContainerLocked(e entry, all Networks, id, name string, networks []string) {
	name = e.containerKey(name)
	c, known := e.Containers[name]
	if !known && (len(e.Containers) >= maxContainers || generatedname.Match(name)) {
		return
	}
	others := map[string]fingerprint{}
	for _, other := range all {
		_, earlier := c.Others[other.key()]
		if other.ID != id && (earlier || slices.Contains(networks, other.ID)) {
			others[other.key()] = t.fingerprintLocked(other)
		}
	}
	e.Containers[name] = container{Others: others}
}

// Supersede deletes the policies of the earlier networks of the same name, after the user has set that of n.
// Their containers count as this network's.
func (t *Table) Supersede(ctx context.Context, n record.Network) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	own := keyOf(n)
	for _, key := range t.removedLocked() {
		old, e := t.entries[key], t.entries[own].clone()
		same := old.Name == e.Name
		if old.Name == "" || e.Name == "" {
			same = old.Removed.Successor == own
		}
		if !same {
			continue
		}
		if err := t.absorbLocked(ctx, own, e, key); err != nil {
			return err
		}
	}
	return nil
}

// HandOver moves what is known of a network's predecessors to its own entry, after `weft network update` has given it
// their policy. That command writes the policy into the options, so the predecessor's are those that the user wrote.
func (t *Table) HandOver(ctx context.Context, predecessors []string, n record.Network) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	own := keyOf(n)
	for _, key := range t.removedLocked() {
		if key == own || !slices.Contains(predecessors, idOf(key)) {
			continue
		}
		old, e := t.entries[key], t.entries[own].clone()
		e.Name = cmp.Or(e.Name, old.Name)
		e.SubnetsChosen = e.SubnetsChosen || old.SubnetsChosen
		e.Fingerprint.Policy = old.Fingerprint.Policy
		if err := t.absorbLocked(ctx, own, e, key); err != nil {
			return err
		}
	}
	return nil
}

// absorbLocked saves e, a clone of the entry own, with the containers of the entry removed, and deletes that.
// The caller holds t.mu.
func (t *Table) absorbLocked(ctx context.Context, own string, e entry, removed string) error {
	for name, c := range t.entries[removed].Containers {
		if _, known := e.Containers[name]; !known && len(e.Containers) < maxContainers {
			e.Containers[name] = container{Others: c.Others}
		}
	}
	if err := t.saveLocked(ctx, own, e); err != nil {
		return err
	}
	return t.deleteLocked(ctx, removed)
}

// Remove saves the policy of a network that is being removed. running has the names of the containers that go on running
// elsewhere. The call may be repeated.
func (t *Table) Remove(ctx context.Context, all Networks, id string, running []string, now time.Time) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	n, exists := all[id]
	if !exists {
		return nil
	}
	others := maps.Clone(all)
	delete(others, id)
	e := t.entries[n.key()].clone()
	e.Fingerprint = t.fingerprintLocked(n)
	p := n.Options.Policy
	// In a swarm, a policy that closes nothing must still hide the earlier ones that other nodes have saved.
	closesNothing := !swarm.IsNetwork(id) && (p.Zero() || policyDigest(p) == e.Fingerprint.Policy)
	if n.PolicySet == 0 || closesNothing || e.Removed != nil {
		return t.pruneLocked(ctx, others)
	}
	var earlier []time.Time
	for _, key := range t.removedLocked() {
		earlier = append(earlier, t.entries[key].Removed.Time)
	}
	e.Removed = &removal{
		Time: clock.NotBefore(now, earlier...), Policy: p.String(), PolicySet: n.PolicySet,
		Mode: n.Mode, Scope: n.Scope, VNI: n.Options.VNI,
	}
	if !n.OtherIPAM || e.SubnetsChosen {
		e.Removed.Subnets = n.Chosen
	}
	for _, other := range others {
		e.Removed.Beside = append(e.Removed.Beside, other.key())
	}
	slices.Sort(e.Removed.Beside)
	// A container that outlives the network, such as a shared proxy, will join the networks of other projects.
	own := maps.Clone(e.Containers)
	for _, name := range running {
		delete(own, e.containerKey(name))
	}
	if len(own) > 0 {
		e.Containers = own
	}
	if err := t.saveLocked(ctx, n.key(), e); err != nil {
		return err
	}
	return t.pruneLocked(ctx, others)
}
