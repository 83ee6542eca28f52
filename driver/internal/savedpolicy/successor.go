package savedpolicy

import (
	"context"
	"errors"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/driver/policy"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/swarm"
)

// This file decides which network replaces a removed one.

var (
	errUnsure = errors.New("the container had several networks, and weft cannot tell which of them this one replaces")
	errOpens  = errors.New("it also opens paths that this network's options close, and the network may be another project's")
)

// Saved is the policy of a removed network.
type Saved struct {
	ID string
	// Description is for the successor. It has the joining container if that name ran under the policy.
	Description
	Policy    policy.Policy
	PolicySet uint64
	// Obstacle says why the policy must not be restored without the user, or is nil.
	Obstacle error
}

// Match is what the saved policies mean for a network, and for a container that joins it.
type Match struct {
	// Saved is the policy that the network lacks, or nil.
	Saved *Saved
	// changed has the entries as they are once the policy is restored.
	changed map[string]entry
}

// relation is what a network is to a removed one.
type relation int

const (
	unrelated   relation = iota // It says nothing about the removed network.
	sibling                     // It is another network of a container that has returned.
	successor                   // It replaces the removed network.
	overridden                  // It replaces the removed network, and the user has changed the policy of the options.
	undecidable                 // It is the successor or a sibling.
)

// Awaits reports whether [Table.Match] may find anything. name is "" if there is no container, or its name is unknown.
func (t *Table) Awaits(n record.Network, name string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for key, e := range t.entries {
		if e.precedes(key, n) && (e.awaitsPlace(key, n) || e.awaitsContainer(n, name)) {
			return true
		}
	}
	return false
}

// Match looks for the policy of a removed network that network id replaces. It changes nothing: see [Table.Commit].
func (t *Table) Match(all Networks, id, name string) (Match, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	m := Match{changed: map[string]entry{}}
	n, exists := all[id]
	if !exists {
		return m, nil
	}
	for _, key := range t.removedLocked() {
		e := t.entries[key]
		r := t.relationLocked(all, key, n, name)
		if r == unrelated {
			continue
		}
		if m.Saved == nil && (r == successor || r == undecidable) {
			var err error
			if m.Saved, err = e.lackedBy(key, n, r); err != nil {
				return m, err
			}
			if m.Saved != nil && e.awaitsContainer(n.Network, name) {
				m.Saved.Containers = map[string][]string{name: {id}}
			}
		}
		m.changed[key] = e.after(all, n, name, r)
	}
	return m, nil
}

// Commit records a match, after its policy has been restored. The networks must not have changed since.
func (t *Table) Commit(ctx context.Context, all Networks, m Match) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	for key, e := range m.changed {
		if err := t.saveLocked(ctx, key, e); err != nil {
			return err
		}
	}
	return t.pruneLocked(ctx, all)
}

// ForOverlay returns the saved policy that a new overlay outside a swarm will get, or nil.
func (t *Table) ForOverlay(n record.Network) (*Saved, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	options := fingerprint{Policy: policyDigest(n.Options.Policy)}
	for _, key := range t.removedLocked() {
		e := t.entries[key]
		if n.Options.VNI != 0 && !swarm.IsNetwork(n.ID) && e.precedes(key, n) && e.awaitsPlace(key, n) && e.Fingerprint.samePolicy(options) {
			return e.lackedBy(key, Network{Network: n}, successor)
		}
	}
	return nil, nil
}

// OfSwarmOverlays returns the ID and the policy of a swarm's overlays that have not returned, the last removed first.
func (t *Table) OfSwarmOverlays() (list []record.Network) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, key := range t.removedLocked() {
		e := t.entries[key]
		if !swarm.IsNetwork(idOf(key)) || e.Removed.VNI == 0 || e.Removed.Successor != "" || len(list) == maxSwarmOverlays {
			continue
		}
		if p, err := policy.Parse(e.Removed.Policy); err == nil {
			list = append(list, record.Network{ID: idOf(key), Options: record.Options{Policy: p}, PolicySet: e.Removed.PolicySet})
		}
	}
	return list
}

// precedes reports whether an entry's network was removed before n was created, and n may replace it. A swarm's network
// has its ID, and one that spans hosts its VNI.
func (e entry) precedes(key string, n record.Network) bool {
	switch {
	case e.Removed == nil, key == keyOf(n), slices.Contains(e.Removed.Beside, keyOf(n)):
		return false
	case swarm.IsNetwork(n.ID), swarm.IsNetwork(idOf(key)):
		return n.ID == idOf(key)
	}
	return n.Options.VNI == 0 || n.Options.VNI == e.Removed.VNI
}

// hasPlace reports whether a successor can be recognized without a container.
func (e entry) hasPlace(key string) bool {
	return e.Removed.Successor == "" && (swarm.IsNetwork(idOf(key)) || e.Removed.VNI != 0 || len(e.Removed.Subnets) > 0)
}

// awaitsPlace reports whether n is the first network with the removed one's ID in a swarm, its VNI, or its subnet.
func (e entry) awaitsPlace(key string, n record.Network) bool {
	if !e.hasPlace(key) || n.Mode != e.Removed.Mode || n.Options.VNI != e.Removed.VNI {
		return false
	}
	hasSubnet := slices.ContainsFunc(n.Subnets, func(s record.Subnet) bool { return slices.Contains(e.Removed.Subnets, s.Pool) })
	return hasSubnet || n.Options.VNI != 0 || swarm.IsNetwork(n.ID)
}

// takesPlace is awaitsPlace for a network that does not have the subnet by chance.
func (e entry) takesPlace(key string, n Network) bool {
	chosen := slices.ContainsFunc(n.Chosen, func(subnet netip.Prefix) bool { return slices.Contains(e.Removed.Subnets, subnet) })
	return e.awaitsPlace(key, n.Network) && n.Scope == e.Removed.Scope && (chosen || n.Options.VNI != 0 || swarm.IsNetwork(n.ID))
}

// awaitsContainer reports whether a name ran under the policy, and may be returning to the successor.
func (e entry) awaitsContainer(n record.Network, name string) bool {
	c, member := e.Containers[e.containerKey(name)]
	return member && (!c.Returned || slices.Contains(c.Unvisited, keyOf(n)))
}

// awaitsSuccessor reports whether any network may yet get the entry's policy.
func (e entry) awaitsSuccessor(key string, all Networks) bool {
	if e.Removed == nil { // The network had no policy in the end, or its removal was not recorded.
		return false
	}
	for _, c := range e.Containers {
		if !swarm.IsNetwork(idOf(key)) && (!c.Returned || slices.ContainsFunc(c.Unvisited, all.has)) {
			return true
		}
	}
	return e.hasPlace(key)
}

// relationLocked returns what n is to a removed network.
// The caller holds t.mu.
func (t *Table) relationLocked(all Networks, key string, n Network, name string) relation {
	e := t.entries[key]
	if !e.precedes(key, n.Network) {
		return unrelated
	}
	byContainer := e.awaitsContainer(n.Network, name)
	inPlace := e.takesPlace(key, n) || byContainer && e.Removed.Successor == n.key()
	switch {
	case inPlace && e.Fingerprint.samePolicy(t.fingerprintLocked(n)):
		return successor
	case inPlace:
		return overridden
	case byContainer:
		return t.relationByContainerLocked(all, key, n, name)
	}
	return unrelated
}

// relationByContainerLocked returns what n is to a removed network, given that a container of that network joins it.
// The caller holds t.mu.
func (t *Table) relationByContainerLocked(all Networks, key string, n Network, name string) relation {
	e, own := t.entries[key], t.fingerprintLocked(n)
	rivals := t.rivalsLocked(all, e.Containers[e.containerKey(name)], n)
	later := t.laterFingerprintsLocked(all, key)
	likeRemoved := own.matches(e.Fingerprint)
	likeRivals := countMatches(rivals, own)
	// If more networks look like a rival than before, the user may have edited the removed one.
	explained := countMatches(later, own) <= likeRivals || countMatches(later, e.Fingerprint) > 0
	switch {
	case n.PolicySet != 0, !likeRemoved && likeRivals > 0 && explained:
		return unrelated
	case !own.samePolicy(e.Fingerprint) && len(rivals) == 0:
		return overridden
	case !own.samePolicy(e.Fingerprint):
		return sibling
	case likeRemoved && likeRivals == 0:
		return successor
	case all.has(e.Removed.Successor):
		return sibling
	case len(rivals) == 0:
		return successor
	case slices.ContainsFunc(later, e.isPolicyOf): // The user has copied the policy into the successor's options.
		return sibling
	}
	return undecidable
}

// rivalsLocked returns the fingerprints of a container's other removed networks that n may replace.
// The caller holds t.mu.
func (t *Table) rivalsLocked(all Networks, c container, n Network) (rivals []fingerprint) {
	for key, f := range c.Others {
		removed := t.entries[key].Removed
		replaced := removed != nil && removed.Successor != n.key() && all.has(removed.Successor)
		if !all.has(key) && !replaced {
			rivals = append(rivals, f)
		}
	}
	return rivals
}

// laterFingerprintsLocked returns the fingerprints of the networks that were created after a removal.
// The caller holds t.mu.
func (t *Table) laterFingerprintsLocked(all Networks, key string) (list []fingerprint) {
	for _, n := range all {
		if t.entries[key].precedes(key, n.Network) {
			list = append(list, t.fingerprintLocked(n))
		}
	}
	return list
}

func countMatches(list []fingerprint, f fingerprint) (count int) {
	for _, other := range list {
		if f.matches(other) {
			count++
		}
	}
	return count
}

// isPolicyOf reports whether a network has the saved policy in its options.
func (e entry) isPolicyOf(f fingerprint) bool {
	p, err := policy.Parse(e.Removed.Policy)
	return err == nil && policyDigest(p) == f.Policy
}

// lackedBy returns the entry's policy if it closes anything on n, or n is the same network of a swarm. Otherwise it
// returns nil.
func (e entry) lackedBy(key string, n Network, r relation) (*Saved, error) {
	// Only a policy from another host can be older than the saved one.
	if n.PolicySet != 0 && (n.VNI == 0 || n.PolicySet >= e.Removed.PolicySet) {
		return nil, nil
	}
	p, err := policy.Parse(e.Removed.Policy)
	sameNetwork := swarm.IsNetwork(n.ID)
	if err != nil || !sameNetwork && n.Options.Policy.Within(p) {
		return nil, err
	}
	s := &Saved{ID: idOf(key), Policy: p, PolicySet: e.Removed.PolicySet}
	s.Description = Description{Name: e.Name, Project: e.Project, SubnetsChosen: e.SubnetsChosen && e.takesPlace(key, n)}
	switch {
	case r == undecidable:
		s.Obstacle = errUnsure
	case !sameNetwork && !p.Within(n.Options.Policy):
		s.Obstacle = errOpens
	}
	return s, nil
}

// after returns the entry as it is after n has been found to have a relation to it.
func (e entry) after(all Networks, n Network, name string, r relation) entry {
	e = e.clone()
	if r == successor || r == overridden {
		e.Removed.Successor = n.key()
	}
	name = e.containerKey(name)
	c, member := e.Containers[name]
	if !member {
		return e
	}
	if !c.Returned {
		c.Returned = true
		for _, other := range all {
			if other.Idle && !slices.Contains(e.Removed.Beside, other.key()) {
				c.Unvisited = append(c.Unvisited, other.key())
			}
		}
		slices.Sort(c.Unvisited)
	}
	c.Unvisited = slices.DeleteFunc(c.Unvisited, func(key string) bool { return key == n.key() })
	e.Containers[name] = c
	return e
}
