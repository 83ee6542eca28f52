package storedpolicy

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/internal/swarm"
)

// This file converts the records in which 1.4.0 and earlier releases kept the policies of `weft policy set`.

// These prefixes begin the keys of such records. A network's ID follows.
const (
	savedPrefix = "saved-policy/"
	namePrefix  = "network-name/"
)

// earlierRecord has the fields of those kinds of records that still mean something. A record of kept ports without any
// port stands for a policy.
type earlierRecord struct {
	key, network string

	Name, Project string
	Fingerprint   struct{ Settings string }
	Containers    map[string]struct{ Returned bool }
	Removed       json.RawMessage // a removal, or in kept ports its time
	Policy        string
	Ports         []json.RawMessage
}

// removal is what a saved policy has once its network is gone.
type removal struct {
	Time      time.Time
	Policy    string
	PolicySet uint64
	Scope     string
	VNI       uint32
	Subnets   []netip.Prefix
	Successor string
}

func (t *Table) readEarlier(ctx context.Context, prefix string) (list []earlierRecord, err error) {
	records, err := t.store.List(ctx, prefix)
	for _, r := range records {
		x := earlierRecord{key: r.Key}
		x.network, _, _ = strings.Cut(strings.TrimPrefix(r.Key, prefix), "/")
		if err := json.Unmarshal(r.Value, &x); err != nil {
			return nil, fmt.Errorf("record %s is damaged: %w", r.Key, err)
		}
		if len(x.Ports) == 0 {
			list = append(list, x)
		}
	}
	return list, err
}

// Convert turns the policies that an earlier release has set or saved into stored ones, and deletes that release's
// records. It may be repeated. If it cannot write, the policies hold until the plugin stops.
func (t *Table) Convert(ctx context.Context, networks []Network) error {
	t.writing.Lock()
	defer t.writing.Unlock()
	saved, savedErr := t.readEarlier(ctx, savedPrefix)
	reported, reportedErr := t.readEarlier(ctx, record.RemovedNetworkPortsPrefix)
	names, namesErr := t.readEarlier(ctx, namePrefix)
	if err := cmp.Or(savedErr, reportedErr, namesErr); err != nil {
		return err
	}
	c := conversion{table: t, names: map[string]string{}, entries: map[string]entry{}}
	for _, r := range slices.Concat(names, saved) {
		c.names[r.network] = cmp.Or(r.Name, c.names[r.network])
	}
	if err := cmp.Or(c.addReported(reported), c.addSaved(saved, networks)); err != nil {
		return err
	}
	c.addExisting(saved, networks)

	t.mu.Lock()
	maps.Copy(t.entries, c.entries)
	t.mu.Unlock()
	for name, e := range c.entries {
		if err := t.write(ctx, name, e); err != nil {
			return err
		}
	}
	for _, r := range slices.Concat(reported, saved, names) {
		if err := t.store.Delete(ctx, r.key); err != nil {
			return err
		}
	}
	return t.pruneLocked(ctx)
}

// conversion collects the new entries.
type conversion struct {
	table   *Table
	names   map[string]string // the names in Docker, by network ID
	entries map[string]entry  // by name
}

// add adds an entry, unless a later policy has its name. That may be from a conversion that a crash has cut short.
func (c conversion) add(e entry) {
	name := c.names[e.Network]
	if _, err := record.ParsePolicyName(name); err != nil {
		name = standInName(e.Network, e.VNI)
	}
	if swarm.IsNetwork(e.Network) {
		name = swarmPrefix + e.Network
	}
	stored, _ := c.table.get(name)
	if stored.Set >= e.Set || c.entries[name].Set > e.Set {
		return
	}
	e.Version = store.RecordVersion
	c.entries[name] = e
}

// addReported adds the policies that were kept only to warn of their loss. They refuse nobody.
func (c conversion) addReported(list []earlierRecord) error {
	var entries []entry
	for _, r := range list {
		e := entry{Policy: r.Policy, Set: 1, Network: r.network, Unnamed: &unnamed{HandMade: true}}
		if err := json.Unmarshal(r.Removed, &e.Removed); err != nil {
			return fmt.Errorf("record %s is damaged: %w", r.key, err)
		}
		if r.Policy != "" && !swarm.IsNetwork(r.network) {
			entries = append(entries, e)
		}
	}
	slices.SortStableFunc(entries, func(a, b entry) int { return a.Removed.Compare(b.Removed) })
	for _, e := range entries {
		c.add(e)
	}
	return nil
}

// addSaved adds the saved policies of removed networks.
func (c conversion) addSaved(list []earlierRecord, networks []Network) error {
	for _, r := range list {
		if r.Removed == nil {
			continue
		}
		var was removal
		if err := json.Unmarshal(r.Removed, &was); err != nil {
			return fmt.Errorf("record %s is damaged: %w", r.key, err)
		}
		e := entry{Policy: was.Policy, Set: was.PolicySet, Network: r.network, VNI: was.VNI, Removed: was.Time}
		if swarm.IsNetwork(r.network) {
			c.add(e)
			continue
		}
		e.Removed = c.table.now().UTC() // A saved policy had no time limit, so the wait begins now.
		e.Unnamed = &unnamed{Project: r.Project, Origin: r.origin()}
		e.Unnamed.Place = place{Options: r.Fingerprint.Settings, Scope: was.Scope, Subnets: was.Subnets}
		switch {
		case was.Successor != "": // Its network has come back, so it refuses nobody.
			e.Unnamed.HandMade, e.VNI = true, 0
		case r.Project != "" && was.VNI == 0 && !r.hasReturned():
			e.Unnamed.awaitOn(networks, was.Time)
		}
		c.add(e)
	}
	return nil
}

// awaitOn keeps the project's containers off the existing networks that they have not joined yet. The options of such
// a network must not count, because other containers may already run there.
func (u *unnamed) awaitOn(networks []Network, removed time.Time) {
	for _, n := range networks {
		if n.Created.After(removed) && n.Options.VNI == 0 {
			u.Successors = append(u.Successors, n.ID)
			u.Place.Options, u.Place.Subnets = "", nil
		}
	}
}

func (r earlierRecord) hasReturned() bool {
	for _, container := range r.Containers {
		if container.Returned {
			return true
		}
	}
	return false
}

func (r earlierRecord) origin() Origin {
	if r.Project == "" { // The two fields were written together, and not before 1.4.0.
		return Origin{HandMade: r.Name != ""}
	}
	u := unnamed{Project: r.Project}
	return Origin{Containers: slices.DeleteFunc(slices.Sorted(maps.Keys(r.Containers)), u.hasContainer)}
}

// addExisting adds the policies that are in effect, and not stored yet.
func (c conversion) addExisting(saved []earlierRecord, networks []Network) {
	for _, n := range networks {
		stored, _ := c.table.of(n.ID)
		if !n.PolicyByCommand() || n.Options.PolicyName != "" || stored.Set >= n.PolicySet {
			continue
		}
		var tracked earlierRecord
		if i := slices.IndexFunc(saved, func(r earlierRecord) bool { return r.network == n.ID && r.Removed == nil }); i >= 0 {
			tracked = saved[i]
		}
		n.PolicyProject = tracked.Project
		c.add(c.table.entryFor(n, new(tracked.origin())))
	}
}
