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
	// yieldingGuard belongs to a 2 that weft wrote. It ends when somebody else writes the sysctl.
	yieldingGuard = ipv6Guard{ruleset.SetGuard, ruleset.SetYielding}
	// fixedGuard belongs to a 1 that weft wrote, in release 1.1.0 or because of Config.Unguarded. Others may have written
	// 1 since, so forwarding stays on. As for IPv4, it becomes liftedGuard while no container needs forwarding.
	fixedGuard  = ipv6Guard{ruleset.SetGuard}
	liftedGuard = ipv6Guard{ruleset.SetGuard, ruleset.SetLifted}
)

// ensureIPv6ForwardingLocked turns on IPv6 forwarding if it is off, and guards it if it is weft's.
func (k *Kernel) ensureIPv6ForwardingLocked(ctx context.Context, d *datapath.Done) error {
	state, err := k.sysctl.IPv6Forwarding()
	if err != nil {
		return err
	}
	if state.All != sysctl.ForwardingOff {
		return k.followIPv6ForwardingLocked(ctx, state, true, d)
	}
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("switch IPv6 forwarding on: %w", err)
	}
	guard := yieldingGuard
	if k.unguarded {
		guard = noGuard
	}
	if err := k.setIPv6GuardLocked(ctx, guard); err != nil {
		return err
	}
	if err := k.startIPv6ForwardingLocked(d); err != nil {
		undo, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
		defer cancel()
		return errors.Join(fmt.Errorf("switch IPv6 forwarding on: %w", err), k.removeGuardIfIPv6OffLocked(undo))
	}
	return nil
}

// startIPv6ForwardingLocked turns on IPv6 forwarding if it is off. The guard must be in place.
func (k *Kernel) startIPv6ForwardingLocked(d *datapath.Done) error {
	if k.unguarded {
		return k.sysctl.SwapIPv6Forwarding(sysctl.ForwardingOff, sysctl.ForwardingForAll, d)
	}
	k.sawSignature = false
	if err := k.sysctl.SwapIPv6Forwarding(sysctl.ForwardingOff, sysctl.ForwardingForContainers, d); err != nil {
		return err
	}
	return k.signIPv6ForwardingLocked(d)
}

// ownsIPv6ForwardingLocked reports whether weft has turned IPv6 forwarding on. Others write 2 as well, so that takes a
// second proof: the signature, or the set yielding for a 2 that release 1.2.0 or a crash has left unsigned.
func (k *Kernel) ownsIPv6ForwardingLocked(state sysctl.IPv6State) bool {
	if state.Signed() {
		return true
	}
	overwritten := k.sawSignature && state.Copied()
	return state.All == sysctl.ForwardingForContainers && k.hasIPv6(ruleset.SetYielding) && !overwritten
}

// keepIPv6SignatureLocked signs weft's own forwarding if the signature is missing.
func (k *Kernel) keepIPv6SignatureLocked(state sysctl.IPv6State, d *datapath.Done) error {
	if !state.Signed() {
		return k.signIPv6ForwardingLocked(d)
	}
	k.sawSignature = true
	return nil
}

func (k *Kernel) signIPv6ForwardingLocked(d *datapath.Done) error {
	if err := k.sysctl.SignIPv6Forwarding(d); err != nil {
		return err
	}
	k.sawSignature = true
	return nil
}

// followIPv6ForwardingLocked makes the guard match the sysctls. needed says whether a container of this instance needs
// forwarding.
func (k *Kernel) followIPv6ForwardingLocked(ctx context.Context, state sysctl.IPv6State, needed bool, d *datapath.Done) error {
	value := state.All
	ours := k.ownsIPv6ForwardingLocked(state)
	guarded := k.hasIPv6(ruleset.SetGuard)
	switch {
	case ours && !k.unguarded:
		if err := k.setIPv6GuardLocked(ctx, yieldingGuard); err != nil {
			return err
		}
		return k.keepIPv6SignatureLocked(state, d)
	case ours && (needed || guarded):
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
	state, err := k.sysctl.IPv6Forwarding()
	if err != nil {
		return err
	}
	ours := k.ownsIPv6ForwardingLocked(state)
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
	if err := k.followIPv6ForwardingLocked(ctx, state, need, &d); err != nil {
		return err
	}
	if !ours || need || k.unguarded {
		return nil
	}
	users, err := k.endIPv6ForwardingLocked(ctx, &d)
	if err != nil {
		return err
	}
	if len(users) > 0 { // An instance without networks has nothing else that would restore its table after a flush.
		return k.writeIPv6GuardLocked(ctx, yieldingGuard)
	}
	return k.removeGuardIfIPv6OffLocked(ctx)
}

// endIPv6ForwardingLocked turns off the IPv6 forwarding that weft turned on. If containers still need it, it returns
// their links instead.
func (k *Kernel) endIPv6ForwardingLocked(ctx context.Context, d *datapath.Done) (users []string, err error) {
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
	return users, k.startIPv6ForwardingLocked(d)
}

// uninstallIPv6Forwarding turns off the IPv6 forwarding that weft turned on, and reports whether it did. It warns if
// forwarding must stay on, and no other instance is left to guard it.
func (k *Kernel) uninstallIPv6Forwarding(ctx context.Context) (ended bool, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	state, err := k.sysctl.IPv6Forwarding()
	if err != nil || !k.ownsIPv6ForwardingLocked(state) {
		return false, err
	}
	var d datapath.Done
	if err := k.keepIPv6SignatureLocked(state, &d); err != nil { // The set yielding is about to go.
		return false, err
	}
	users, err := k.endIPv6ForwardingLocked(ctx, &d)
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
	state, err := k.sysctl.IPv6Forwarding()
	if err != nil || state.All != sysctl.ForwardingOff {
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
