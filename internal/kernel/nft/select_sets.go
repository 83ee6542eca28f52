package nft

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/nft/ruleset"
)

// A set is in the kernel while a rule uses it, or while it has elements. One that only had elements stays until the rules
// change next, so that it does not come and go with a container.

// setsAfterLocked returns the names of the sets that exist after a transaction, which adds more and deletes del.
func (f *Firewall) setsAfterLocked(inUse ruleset.Features, more encodedSets, del []datapath.Element) map[string]bool {
	sets := maps.Clone(f.sets)
	if inUse != f.installed {
		remaining := maps.Clone(f.have)
		for _, e := range del {
			delete(remaining, e)
		}
		sets = f.setsOf(f.rs.Select(inUse), remaining)
		for _, d := range f.rs.Sets {
			if (d.Attempts != nil || d.Servers) && f.sets[d.Name()] { // Its last entries may be unread; see dropExpiredRecordingsLocked.
				sets[d.Name()] = true
			}
		}
	}
	for l := range more {
		f.noteSet(sets, l)
	}
	return sets
}

// setsOf returns the names of the sets that some rules and elements need.
func (f *Firewall) setsOf(rules ruleset.Selection, elements map[datapath.Element]bool) map[string]bool {
	filled := map[ruleset.Lookup]bool{}
	for e := range elements {
		filled[ruleset.LookupOf(e)] = true
	}
	sets := maps.Clone(rules.Sets)
	for l := range filled {
		f.noteSet(sets, l)
	}
	return sets
}

// noteSet adds the name of a set for elements, and that of its spare set.
func (f *Firewall) noteSet(names map[string]bool, l ruleset.Lookup) {
	names[f.rs.BySet[l].Name()] = true
	if spare, exists := f.rs.Spares[l]; exists {
		names[spare.Name()] = true
	}
}

// queueSetsLocked appends the creation of the chosen sets to the transaction.
func (f *Firewall) queueSetsLocked(isChosen func(name string) bool) error {
	for _, d := range f.rs.Sets {
		if !isChosen(d.Name()) {
			continue
		}
		if err := f.conn.AddSet(d.NFT(), d.Constant); err != nil {
			return fmt.Errorf("set %s: %w", d.Name(), err)
		}
	}
	return nil
}

// dropExpiredRecordingsLocked deletes the sets of recorded connections that no rule fills, once they are empty.
func (f *Firewall) dropExpiredRecordingsLocked(ctx context.Context) error {
	used, sets := f.rs.Select(f.installed).Sets, maps.Clone(f.sets)
	for _, d := range f.rs.Sets {
		if d.Attempts == nil || used[d.Name()] || !sets[d.Name()] {
			continue
		}
		entries, err := f.filledSetLocked(ctx, d)
		if err != nil {
			return err
		}
		if len(entries) == 0 {
			delete(sets, d.Name())
		}
	}
	hasAttempts := slices.ContainsFunc(f.rs.Sets, func(d ruleset.Set) bool { return d.Attempts != nil && sets[d.Name()] && !used[d.Name()] })
	for _, d := range f.rs.Sets {
		if d.Servers && !used[d.Name()] && !hasAttempts {
			delete(sets, d.Name())
		}
	}
	if len(sets) == len(f.sets) {
		return nil
	}
	if err := f.queueLayoutLocked(f.installed, sets); err != nil {
		return err
	}
	if err := f.commitLocked(deadline(ctx), nil, nil); err != nil {
		f.gen = 0
		return err
	}
	f.sets = sets
	return nil
}
