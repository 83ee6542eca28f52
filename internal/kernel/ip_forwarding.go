package kernel

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/nft/ruleset"
	"github.com/weftnet/weft/internal/kernel/sysctl"
)

// forwarding turns the forwarding of one IP family on and off. Its methods need the Kernel's lock.
type forwarding struct {
	k      *Kernel
	family sysctl.Family
	// sawSignature is set once weft's 2 in the sysctl has been signed. An unsigned 2 is then somebody else's.
	sawSignature bool
}

// ensureForwarding turns on IP forwarding if it is off. A host that did not forward must not become a router for
// its neighbors, so it first sets the guard: firewall rules that forward only for containers. If forwarding was on
// already, the administrator wanted it, and there is no guard. A lifted guard is restored.
func (k *Kernel) ensureForwarding(ctx context.Context, want4, want6 bool, d *datapath.Done) error {
	if !want4 && !want6 {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if want4 {
		if err := k.forwarding4.ensure(ctx, d); err != nil {
			return err
		}
	}
	if want6 {
		return k.forwarding6.ensure(ctx, d)
	}
	return nil
}

// Guarded reports the families in which the host forwards only for containers, because it did not
// forward before weft turned forwarding on.
func (k *Kernel) Guarded() (v4, v6 bool) {
	g4, g6 := k.firewall.Families(ruleset.SetGuard)
	l4, l6 := k.firewall.Families(ruleset.SetLifted)
	return g4 && !l4, g6 && !l6
}

// LiftGuard ends the guard where it is no longer due, so that weft does not block a user who makes the host a router.
// Forwarding that weft turned on is turned off after the last container, and stays guarded until it is off or another
// program takes it over. LiftGuard calls needed while no container's forwarding is being turned on.
func (k *Kernel) LiftGuard(ctx context.Context, needed func() (v4, v6 bool)) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	needed = sync.OnceValues(needed)
	return errors.Join(k.forwarding4.release(ctx, needed), k.forwarding6.release(ctx, needed))
}

// Forwards reports whether the host forwards packets of a family.
func (k *Kernel) Forwards(v6 bool) bool {
	name := sysctl.Forward4
	if v6 {
		name = sysctl.Forward6
	}
	on, err := k.sysctl.On(name)
	return on && err == nil
}

// ReplacedForwardRules returns the iptables programs in whose FORWARD chain weft has replaced a rule that had lost its
// mark match.
func (k *Kernel) ReplacedForwardRules() []string { return k.hook.Replaced() }

// uninstallForwarding turns off the forwarding that weft turned on, and describes that for people.
func (k *Kernel) uninstallForwarding(ctx context.Context) (removed []string, err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, f := range []*forwarding{&k.forwarding4, &k.forwarding6} {
		ended, err := f.uninstall(ctx)
		if err != nil {
			return removed, err
		}
		if ended {
			removed = append(removed, fmt.Sprintf("%s forwarding, which weft had turned on", f.family))
		}
	}
	return removed, nil
}

// choose returns the one of two values that is for the family.
func (f *forwarding) choose(v4, v6 bool) bool {
	if f.family == sysctl.IPv6 {
		return v6
	}
	return v4
}

func (f *forwarding) state() (sysctl.ForwardingState, error) {
	return f.k.sysctl.ForwardingState(f.family)
}

// ensure turns on forwarding if it is off, and guards it if it is weft's.
func (f *forwarding) ensure(ctx context.Context, d *datapath.Done) error {
	state, err := f.state()
	if err != nil {
		return err
	}
	if state.All != sysctl.ForwardingOff {
		return f.follow(ctx, state, true, d)
	}
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("switch %s forwarding on: %w", f.family, err)
	}
	if f.k.unguarded {
		err = f.setGuard(ctx, noGuard)
	} else {
		err = f.writeGuard(ctx, yieldingGuard)
	}
	if err != nil {
		return err
	}
	if err := f.start(d); err != nil {
		undo, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
		defer cancel()
		return errors.Join(fmt.Errorf("switch %s forwarding on: %w", f.family, err), f.removeGuardIfOff(undo))
	}
	return nil
}

// start turns on forwarding if it is off. The guard must be in place.
func (f *forwarding) start(d *datapath.Done) error {
	if f.k.unguarded {
		return f.k.sysctl.SwapForwarding(f.family, sysctl.ForwardingOff, sysctl.ForwardingForAll, d)
	}
	f.sawSignature = false
	if err := f.k.sysctl.SwapForwarding(f.family, sysctl.ForwardingOff, sysctl.ForwardingForContainers, d); err != nil {
		return err
	}
	return f.sign(d)
}

// stop turns off forwarding if it is still weft's 2.
func (f *forwarding) stop(d *datapath.Done) error {
	if err := f.k.sysctl.SwapForwarding(f.family, sysctl.ForwardingForContainers, sysctl.ForwardingOff, d); err != nil {
		return fmt.Errorf("switch %s forwarding off: %w", f.family, err)
	}
	return nil
}

// isOurs reports whether weft has turned forwarding on. Others write 2 as well, so that takes a second proof: the
// signature, or the set yielding for a 2 that is unsigned, as after a crash.
func (f *forwarding) isOurs(state sysctl.ForwardingState) bool {
	if state.Signed() {
		return true
	}
	overwritten := f.sawSignature && state.Copied()
	return state.All == sysctl.ForwardingForContainers && f.isIn(ruleset.SetYielding) && !overwritten
}

// keepSignature signs weft's own forwarding if the signature is missing.
func (f *forwarding) keepSignature(state sysctl.ForwardingState, d *datapath.Done) error {
	if !state.Signed() {
		return f.sign(d)
	}
	f.sawSignature = true
	return nil
}

func (f *forwarding) sign(d *datapath.Done) error {
	if err := f.k.sysctl.SignForwarding(f.family, d); err != nil {
		return err
	}
	f.sawSignature = true
	return nil
}

// follow makes the guard match the sysctls. needed says whether a container of this instance needs forwarding.
func (f *forwarding) follow(ctx context.Context, state sysctl.ForwardingState, needed bool, d *datapath.Done) error {
	value := state.All
	ours := f.isOurs(state)
	guarded := f.isIn(ruleset.SetGuard)
	switch {
	case ours && !f.k.unguarded:
		if err := f.setGuard(ctx, yieldingGuard); err != nil {
			return err
		}
		return f.keepSignature(state, d)
	case ours && (needed || guarded):
		// Take over like any router, so that neither another instance nor Uninstall turns forwarding off.
		if err := f.setGuard(ctx, liftedGuard); err != nil {
			return err
		}
		return f.k.sysctl.SwapForwarding(f.family, value, sysctl.ForwardingForAll, d)
	case value == sysctl.ForwardingOff || !guarded:
		return f.setGuard(ctx, noGuard)
	case f.isIn(ruleset.SetYielding):
		f.k.log.Infof("another program has set %s=%s; removing the guard of %s forwarding", f.family.ForwardingName(), value, f.family)
		return f.setGuard(ctx, noGuard)
	case needed && !f.k.unguarded:
		return f.setGuard(ctx, fixedGuard)
	default:
		return f.setGuard(ctx, liftedGuard)
	}
}

// release is the part of LiftGuard for one family.
func (f *forwarding) release(ctx context.Context, needed func() (v4, v6 bool)) error {
	state, err := f.state()
	if err != nil {
		return err
	}
	ours := f.isOurs(state)
	if !ours && !f.isIn(ruleset.SetGuard) {
		return nil // most hosts have no guard, so skip the call of needed
	}
	var d datapath.Done
	defer func() {
		for _, line := range d.Lines {
			f.k.log.Info(line)
		}
	}()
	need := f.choose(needed())
	if err := f.follow(ctx, state, need, &d); err != nil {
		return err
	}
	if !ours || need || f.k.unguarded {
		return nil
	}
	users, err := f.stopIfUnused(ctx, &d)
	if err != nil {
		return err
	}
	if len(users) > 0 { // An instance without networks has nothing else that would restore its table after a flush.
		return f.writeGuard(ctx, yieldingGuard)
	}
	return f.removeGuardIfOff(ctx)
}

// stopIfUnused turns off the forwarding that weft turned on. If containers still need it, it returns their links instead.
func (f *forwarding) stopIfUnused(ctx context.Context, d *datapath.Done) (users []string, err error) {
	users, err = f.k.routedContainerLinks(ctx, f.family)
	if err != nil || len(users) > 0 {
		return users, err
	}
	if err := f.stop(d); err != nil {
		return nil, err
	}
	// Instances share no lock, but each creates a container's links before it reads the sysctl. So if another one has
	// just found forwarding on, its container is visible now.
	users, err = f.k.routedContainerLinks(ctx, f.family)
	if err != nil || len(users) == 0 {
		return nil, err
	}
	return users, f.start(d)
}

// uninstall turns off the forwarding that weft turned on, and reports whether it did. Forwarding stays on for other
// containers only if another instance is left to guard it.
func (f *forwarding) uninstall(ctx context.Context) (ended bool, err error) {
	state, err := f.state()
	if err != nil || !f.isOurs(state) {
		return false, err
	}
	var d datapath.Done
	if err := f.keepSignature(state, &d); err != nil { // The set yielding is about to go.
		return false, err
	}
	users, err := f.stopIfUnused(ctx, &d)
	if err != nil || len(users) == 0 {
		return err == nil, err
	}
	others, err := f.k.Others(ctx)
	if err != nil || len(others) > 0 {
		return false, err
	}
	if err := f.stop(&d); err != nil {
		return false, err
	}
	f.k.log.Warnf("%s forwarding is off again, also for the containers on %s; to let the host forward for them and everybody else: sysctl -w %s=1",
		f.family, strings.Join(users, ", "), f.family.ForwardingName())
	return true, nil
}
