package kernel

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/nft/ruleset"
	"github.com/weftnet/weft/internal/kernel/sysctl"
)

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
		if err := k.ensureIPv4ForwardingLocked(ctx, d); err != nil {
			return err
		}
	}
	if want6 {
		return k.ensureIPv6ForwardingLocked(ctx, d)
	}
	return nil
}

func (k *Kernel) ensureIPv4ForwardingLocked(ctx context.Context, d *datapath.Done) error {
	if lifted4, lifted6 := k.firewall.Families(ruleset.SetLifted); lifted4 && !k.unguarded {
		if err := k.firewall.SetFamilies(ctx, ruleset.SetLifted, false, lifted6); err != nil {
			return fmt.Errorf("guard forwarding: %w", err)
		}
	}
	if on, err := k.sysctl.On(sysctl.Forward4); err != nil || on {
		return err
	}
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("switch IPv4 forwarding on: %w", err)
	}
	was4, was6 := k.firewall.Families(ruleset.SetGuard)
	if !k.unguarded {
		if err := k.firewall.SetFamilies(ctx, ruleset.SetGuard, true, was6); err != nil {
			return fmt.Errorf("guard forwarding: %w", err)
		}
	}
	if _, err := k.sysctl.Set(sysctl.Forward4, "1"); err != nil {
		undo, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
		defer cancel()
		return errors.Join(fmt.Errorf("switch IPv4 forwarding on: %w", err), k.firewall.SetFamilies(undo, ruleset.SetGuard, was4, was6))
	}
	d.Say("sysctl net.ipv4.ip_forward=1")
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
// IPv4 forwarding stays on after the last container, for everyone. IPv6 forwarding that weft turned on is turned off
// then, and stays guarded until it is off or another program takes it over. LiftGuard calls needed while no
// container's forwarding is being turned on.
func (k *Kernel) LiftGuard(ctx context.Context, needed func() (v4, v6 bool)) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	needed = sync.OnceValues(needed)
	return errors.Join(k.liftIPv4GuardLocked(ctx, needed), k.releaseIPv6ForwardingLocked(ctx, needed))
}

func (k *Kernel) liftIPv4GuardLocked(ctx context.Context, needed func() (v4, v6 bool)) error {
	guarded, _ := k.firewall.Families(ruleset.SetGuard)
	lifted4, lifted6 := k.firewall.Families(ruleset.SetLifted)
	if !guarded && !lifted4 {
		return nil // most hosts have no guard, so skip the call of needed
	}
	need, _ := needed()
	lift := guarded && (!need || k.unguarded)
	if lift == lifted4 {
		return nil
	}
	if err := k.firewall.SetFamilies(ctx, ruleset.SetLifted, lift, lifted6); err != nil {
		return fmt.Errorf("lift the forwarding guard: %w", err)
	}
	return nil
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
