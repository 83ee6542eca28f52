package kernel

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/nft/ruleset"
	"github.com/weftnet/weft/internal/kernel/sysctl"
)

// ipv6Guard is a state of the guard of IPv6 forwarding: the sets that contain that family.
type ipv6Guard []datapath.Set

var (
	noGuard = ipv6Guard{}
	// yieldingGuard belongs to the sysctl's value 2. It ends when somebody writes another value.
	yieldingGuard = ipv6Guard{ruleset.SetGuard, ruleset.SetYielding}
	// fixedGuard belongs to a 1 that weft wrote, in release 1.1.0 or because of Config.Unguarded. Others may have written
	// 1 since, so forwarding stays on. As for IPv4, it becomes liftedGuard while no container needs forwarding.
	fixedGuard  = ipv6Guard{ruleset.SetGuard}
	liftedGuard = ipv6Guard{ruleset.SetGuard, ruleset.SetLifted}
)

// ensureIPv6ForwardingLocked turns on IPv6 forwarding if it is off, and guards it if it is weft's.
func (k *Kernel) ensureIPv6ForwardingLocked(ctx context.Context, d *datapath.Done) error {
	value, err := k.sysctl.IPv6Forwarding()
	if err != nil {
		return err
	}
	if value != sysctl.ForwardingOff {
		return k.followIPv6ForwardingLocked(ctx, value, true, d)
	}
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("switch IPv6 forwarding on: %w", err)
	}
	guard, on := yieldingGuard, sysctl.ForwardingForContainers
	if k.unguarded {
		guard, on = noGuard, sysctl.ForwardingForAll
	}
	if err := k.setIPv6GuardLocked(ctx, guard); err != nil {
		return err
	}
	if err := k.sysctl.SwapIPv6Forwarding(sysctl.ForwardingOff, on, d); err != nil {
		undo, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
		defer cancel()
		return errors.Join(fmt.Errorf("switch IPv6 forwarding on: %w", err), k.removeGuardIfIPv6OffLocked(undo))
	}
	return nil
}

// followIPv6ForwardingLocked makes the guard match the value of the sysctl. needed says whether a container of this
// instance needs forwarding.
func (k *Kernel) followIPv6ForwardingLocked(ctx context.Context, value sysctl.Forwarding, needed bool, d *datapath.Done) error {
	guarded := k.hasIPv6(ruleset.SetGuard)
	switch {
	case value == sysctl.ForwardingForContainers && !k.unguarded:
		return k.setIPv6GuardLocked(ctx, yieldingGuard)
	case value == sysctl.ForwardingForContainers && (needed || guarded):
		// Take over like any router, so that neither another instance nor Uninstall turns forwarding off.
		if err := k.setIPv6GuardLocked(ctx, liftedGuard); err != nil {
			return err
		}
		return k.sysctl.SwapIPv6Forwarding(value, sysctl.ForwardingForAll, d)
	case value == sysctl.ForwardingOff || !guarded:
		return k.setIPv6GuardLocked(ctx, noGuard)
	case k.hasIPv6(ruleset.SetYielding):
		k.log.Infof("another program has set net.ipv6.conf.all.forwarding=%s; removing the guard of IPv6 forwarding", value)
		return k.setIPv6GuardLocked(ctx, noGuard)
	case needed && !k.unguarded:
		return k.setIPv6GuardLocked(ctx, fixedGuard)
	default:
		return k.setIPv6GuardLocked(ctx, liftedGuard)
	}
}

// releaseIPv6ForwardingLocked is the part of LiftGuard for IPv6.
func (k *Kernel) releaseIPv6ForwardingLocked(ctx context.Context, needed func() (v4, v6 bool)) error {
	value, err := k.sysctl.IPv6Forwarding()
	if err != nil {
		return err
	}
	ours := value == sysctl.ForwardingForContainers
	if !ours && !k.hasIPv6(ruleset.SetGuard) {
		return nil // most hosts have no guard, so skip the call of needed
	}
	var d datapath.Done
	defer func() {
		for _, line := range d.Lines {
			k.log.Info(line)
		}
	}()
	_, need := needed()
	if err := k.followIPv6ForwardingLocked(ctx, value, need, &d); err != nil {
		return err
	}
	if !ours || need || k.unguarded {
		return nil
	}
	users, err := k.endIPv6Forwarding(ctx, &d)
	if err != nil {
		return err
	}
	if len(users) > 0 { // An instance without networks has nothing else that would restore its table after a flush.
		return k.writeIPv6GuardLocked(ctx, yieldingGuard)
	}
	return k.removeGuardIfIPv6OffLocked(ctx)
}

// endIPv6Forwarding turns off the IPv6 forwarding that weft turned on. If containers still need it, it returns their
// links instead.
func (k *Kernel) endIPv6Forwarding(ctx context.Context, d *datapath.Done) (users []string, err error) {
	users, err = k.ipv6ContainerLinks(ctx)
	if err != nil || len(users) > 0 {
		return users, err
	}
	if err := k.sysctl.SwapIPv6Forwarding(sysctl.ForwardingForContainers, sysctl.ForwardingOff, d); err != nil {
		return nil, fmt.Errorf("switch IPv6 forwarding off: %w", err)
	}
	// Instances share no lock, but each creates a container's links before it reads the sysctl. So if another one has
	// just found forwarding on, its container is visible now.
	users, err = k.ipv6ContainerLinks(ctx)
	if err != nil || len(users) == 0 {
		return nil, err
	}
	return users, k.sysctl.SwapIPv6Forwarding(sysctl.ForwardingOff, sysctl.ForwardingForContainers, d)
}

// uninstallIPv6Forwarding turns off the IPv6 forwarding that weft turned on, and reports whether it did. It warns if
// forwarding must stay on, and no other instance is left to guard it.
func (k *Kernel) uninstallIPv6Forwarding(ctx context.Context) (ended bool, err error) {
	value, err := k.sysctl.IPv6Forwarding()
	if err != nil || value != sysctl.ForwardingForContainers {
		return false, err
	}
	users, err := k.endIPv6Forwarding(ctx, &datapath.Done{})
	if err != nil {
		return false, err
	}
	if len(users) == 0 {
		return true, nil
	}
	others, err := k.Others(ctx)
	if err == nil && len(others) == 0 {
		k.log.Warnf("IPv6 forwarding stays on for the containers on %s, and without weft's guard the host forwards for everybody; "+
			"to end it: sysctl -w net.ipv6.conf.all.forwarding=0", strings.Join(users, ", "))
	}
	return false, err
}

func (k *Kernel) removeGuardIfIPv6OffLocked(ctx context.Context) error {
	value, err := k.sysctl.IPv6Forwarding()
	if err != nil || value != sysctl.ForwardingOff {
		return err
	}
	return k.setIPv6GuardLocked(ctx, noGuard)
}

// guardSets are the sets that make up an ipv6Guard.
var guardSets = []datapath.Set{ruleset.SetGuard, ruleset.SetLifted, ruleset.SetYielding}

// setIPv6GuardLocked changes the guard if it differs. Otherwise a damaged table is left to repair, which logs the damage.
func (k *Kernel) setIPv6GuardLocked(ctx context.Context, want ipv6Guard) error {
	for _, set := range guardSets {
		if k.hasIPv6(set) != slices.Contains(want, set) {
			return k.writeIPv6GuardLocked(ctx, want)
		}
	}
	return nil
}

// writeIPv6GuardLocked changes all sets of the guard in one transaction.
func (k *Kernel) writeIPv6GuardLocked(ctx context.Context, want ipv6Guard) error {
	elements := func(sets []datapath.Set) (list []datapath.Element) {
		for _, set := range sets {
			list = append(list, datapath.Element{Set: set, Net: netip.PrefixFrom(netip.IPv6Unspecified(), 0)})
		}
		return list
	}
	if err := k.firewall.Exchange(ctx, elements(want), elements(guardSets)); err != nil {
		return fmt.Errorf("change the guard of IPv6 forwarding: %w", err)
	}
	return nil
}

// hasIPv6 reports whether a set of IP families contains IPv6.
func (k *Kernel) hasIPv6(set datapath.Set) bool {
	_, has := k.firewall.Families(set)
	return has
}
