package nft

import (
	"context"
	"maps"
	"slices"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/nft/ruleset"
)

// Renew replaces tables of another version, in one transaction. The new tables get the elements in the argument need.
// They keep the old elements, except for those that conflict with need. From tables of this version, Renew only
// deletes overlapping intervals, which a saved firewall may have brought back. It must precede any other change.
func (f *Firewall) Renew(ctx context.Context, need []datapath.Element) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	overlapped := f.overlappedLocked(need)
	if !f.old || f.intact {
		f.renewed = true
		_, err := f.applyLocked(ctx, nil, overlapped)
		return err
	}
	replaced := slices.Concat(overlapped, f.replacedZonesLocked(need), f.replacedValuesLocked(need))
	if _, err := f.applyLocked(ctx, need, replaced); err != nil {
		return err
	}
	if !f.intact { // nothing needs the tables yet; RenewUnused or the first network replaces them
		return nil
	}
	f.rebuilt = false
	f.log.WithField("version", f.rs.Version).Info("replaced the nft tables of another version")
	return nil
}

// leaveToRenewLocked reports whether a change has to wait for Renew, and then notes it for the new tables. The first read
// of the kernel already refreshes the links of host access, and writing them would replace the tables too early.
func (f *Firewall) leaveToRenewLocked(set datapath.Set, add, del []datapath.Element) bool {
	followsLinks := set == ruleset.SetEngineBridges || set == datapath.SetForeignPorts
	if !followsLinks || !f.old || f.intact {
		return false
	}
	for _, e := range del {
		delete(f.have, e)
	}
	for _, e := range add {
		f.have[e] = true
	}
	return true
}

// RenewUnused replaces the tables of another version that Renew has left. It keeps their elements, which Owned then
// shows to repair.
func (f *Firewall) RenewUnused(ctx context.Context) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.old {
		return nil
	}
	_, err := f.applyLocked(ctx, slices.Collect(maps.Keys(f.have)), nil)
	f.rebuilt = false
	return err
}

// replacedValuesLocked returns the existing elements, other than zones, to which need gives another value.
// For example, the tables of another version may have a container in another class.
func (f *Firewall) replacedValuesLocked(need []datapath.Element) (replaced []datapath.Element) {
	byKey := map[datapath.Element]datapath.Element{}
	for _, e := range need {
		if !e.IsZone() {
			byKey[e.Key()] = e
		}
	}
	for e := range f.have {
		if needed, ok := byKey[e.Key()]; ok && needed != e {
			replaced = append(replaced, e)
		}
	}
	return replaced
}

// replacedZonesLocked returns the existing zones that are not in the argument need, but only for links that have zones
// in need. The tables of another version may divide the addresses of the same policy differently, and the kernel
// refuses subnets that overlap. They may also list every gap between the subnets: copying these to the new tables, for
// repair to delete them, would take minutes.
func (f *Firewall) replacedZonesLocked(need []datapath.Element) (replaced []datapath.Element) {
	needed, hasZones := map[datapath.Element]bool{}, map[string]bool{}
	for _, e := range need {
		if e.IsZone() {
			needed[e], hasZones[e.Link] = true, true
		}
	}
	for e := range f.have {
		if e.IsZone() && hasZones[e.Link] && !needed[e] {
			replaced = append(replaced, e)
		}
	}
	return replaced
}
