package kernel

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/nft/ruleset"
	"github.com/weftnet/weft/internal/kernel/sysctl"
)

// guard is a state of the guard of one family's forwarding: the sets that contain that family.
type guard []datapath.Set

var (
	noGuard = guard{}
	// yieldingGuard belongs to a 2 that weft wrote. It ends when somebody else writes the sysctl.
	yieldingGuard = guard{ruleset.SetGuard, ruleset.SetYielding}
	// fixedGuard belongs to a 1 that weft wrote, as with Config.Unguarded. Others may have written 1 since, so
	// forwarding stays on. It becomes liftedGuard while no container needs forwarding.
	fixedGuard  = guard{ruleset.SetGuard}
	liftedGuard = guard{ruleset.SetGuard, ruleset.SetLifted}
)

// guardSets are the sets that make up a guard.
var guardSets = []datapath.Set{ruleset.SetGuard, ruleset.SetLifted, ruleset.SetYielding}

// isIn reports whether a set of IP families contains the family.
func (f *forwarding) isIn(set datapath.Set) bool { return f.choose(f.k.firewall.Families(set)) }

func (f *forwarding) removeGuardIfOff(ctx context.Context) error {
	state, err := f.state()
	if err != nil || state.All != sysctl.ForwardingOff {
		return err
	}
	return f.setGuard(ctx, noGuard)
}

// setGuard changes the guard if it differs. Otherwise a damaged table is left to repair, which logs the damage.
func (f *forwarding) setGuard(ctx context.Context, want guard) error {
	for _, set := range guardSets {
		if f.isIn(set) != slices.Contains(want, set) {
			return f.writeGuard(ctx, want)
		}
	}
	return nil
}

// writeGuard changes all sets of the guard in one transaction.
func (f *forwarding) writeGuard(ctx context.Context, want guard) error {
	all := netip.PrefixFrom(netip.IPv4Unspecified(), 0)
	if f.family == sysctl.IPv6 {
		all = netip.PrefixFrom(netip.IPv6Unspecified(), 0)
	}
	elements := func(sets []datapath.Set) (list []datapath.Element) {
		for _, set := range sets {
			list = append(list, datapath.Element{Set: set, Net: all})
		}
		return list
	}
	if err := f.k.firewall.Exchange(ctx, elements(want), elements(guardSets)); err != nil {
		return fmt.Errorf("change the guard of %s forwarding: %w", f.family, err)
	}
	return nil
}
