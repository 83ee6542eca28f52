package nft

import (
	"errors"
	"fmt"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/nft/ruleset"
)

// explainLocked adds the conflicting element to an error, because the kernel only reports that
// something exists.
func (f *Firewall) explainLocked(err error, missing []datapath.Element) error {
	if errors.Is(err, unix.EEXIST) {
		for _, m := range missing {
			for h := range f.have {
				if conflicts(f.rs.BySet[ruleset.LookupOf(m)], m, h) {
					return fmt.Errorf("%v: %v is there already: %w", m, h, err)
				}
			}
		}
	}
	if len(missing) > 0 {
		return fmt.Errorf("%v (%d in all): %w", missing[0], len(missing), err)
	}
	return fmt.Errorf("change nft tables %s: %w", f.rs.Name, err)
}

// conflicts reports whether m and h cannot both be in the set: they have the same key with other
// data, or overlapping intervals.
func conflicts(d ruleset.Set, m, h datapath.Element) bool {
	keyHasTo := slices.Contains([]datapath.Set{datapath.SetOtherSubnets, datapath.SetSharedSubnets, datapath.SetHasRoute, datapath.SetPortRuleClients}, d.Set)
	if ruleset.LookupOf(h) != d.Lookup() || m.Link != h.Link || keyHasTo && m.To != h.To {
		return false
	}
	if d.Ranged {
		return m.Net.Overlaps(h.Net) && m.Proto == h.Proto && m.Port <= h.Port+h.More && h.Port <= m.Port+m.More
	}
	if d.Interval() {
		return m.Net.Overlaps(h.Net)
	}
	return m.Out == h.Out && m.MAC == h.MAC && m.Net == h.Net && m.Proto == h.Proto && m.Port == h.Port
}
