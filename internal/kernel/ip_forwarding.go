package kernel

import (
	"context"
	"errors"
	"fmt"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/nft/ruleset"
	"github.com/weftnet/weft/internal/kernel/sysctl"
)

// ensureForwarding turns on IP forwarding if it is off. A host that did not forward must not become a router for
// its neighbors, so it first sets the guard: firewall rules that forward only for containers. If forwarding was on
// already, the administrator wanted it, and there is no guard. A lifted guard is restored.
func (k *Kernel) ensureForwarding(ctx context.Context, want4, want6 bool, d *datapath.Done) (err error) {
	if !want4 && !want6 {
		return nil
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if l4, l6 := k.firewall.Families(ruleset.SetLifted); !k.unguarded && (l4 && want4 || l6 && want6) {
		if err := k.firewall.SetFamilies(ctx, ruleset.SetLifted, l4 && !want4, l6 && !want6); err != nil {
			return fmt.Errorf("guard forwarding: %w", err)
		}
	}
	turn4, err := k.off(want4, sysctl.Forward4)
	if err != nil {
		return err
	}
	turn6, err := k.off(want6, sysctl.Forward6)
	if err != nil {
		return err
	}
	if !turn4 && !turn6 {
		return nil
	}
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("switch forwarding on: %w", err)
	}
	var on4, on6 bool // whether this call has turned forwarding on
	if !k.unguarded {
		was4, was6 := k.firewall.Families(ruleset.SetGuard)
		if err := k.firewall.SetFamilies(ctx, ruleset.SetGuard, was4 || turn4, was6 || turn6); err != nil {
			return fmt.Errorf("guard forwarding: %w", err)
		}
		// On error, remove the guard of each family whose forwarding stayed off.
		defer func() {
			if err == nil {
				return
			}
			undo, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTimeout)
			defer cancel()
			err = errors.Join(err, k.firewall.SetFamilies(undo, ruleset.SetGuard, was4 || turn4 && on4, was6 || turn6 && on6))
		}()
	}
	if turn4 {
		if _, err := k.sysctl.Set(sysctl.Forward4, "1"); err != nil {
			return fmt.Errorf("switch IPv4 forwarding on: %w", err)
		}
		on4 = true
		d.Say("sysctl net.ipv4.ip_forward=1")
	}
	if turn6 {
		if err := k.sysctl.KeepRouters(d); err != nil {
			return fmt.Errorf("switch IPv6 forwarding on: %w", err)
		}
		if _, err := k.sysctl.Set(sysctl.Forward6, "1"); err != nil {
			return fmt.Errorf("switch IPv6 forwarding on: %w", err)
		}
		on6 = true
		d.Say("sysctl net.ipv6.conf.all.forwarding=1")
	}
	return nil
}

// off reports whether a sysctl is wanted but off.
func (k *Kernel) off(want bool, name string) (bool, error) {
	if !want {
		return false, nil
	}
	on, err := k.sysctl.On(name)
	return !on && err == nil, err
}

// Guarded reports the families in which the host forwards only for containers, because it did not
// forward before weft turned forwarding on.
func (k *Kernel) Guarded() (v4, v6 bool) {
	g4, g6 := k.firewall.Families(ruleset.SetGuard)
	l4, l6 := k.firewall.Families(ruleset.SetLifted)
	return g4 && !l4, g6 && !l6
}

// LiftGuard lets the host forward for everyone in the families in which no container needs
// forwarding any more, and in both if the guard is disabled. So weft does not block a user who
// makes the host a router. The next container restores the guard. LiftGuard calls needed while no
// container's forwarding is being turned on.
func (k *Kernel) LiftGuard(ctx context.Context, needed func() (v4, v6 bool)) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	g4, g6 := k.firewall.Families(ruleset.SetGuard)
	l4, l6 := k.firewall.Families(ruleset.SetLifted)
	if !g4 && !g6 && !l4 && !l6 {
		return nil // most hosts have no guard, so skip the call of needed
	}
	n4, n6 := needed()
	want4, want6 := g4 && (!n4 || k.unguarded), g6 && (!n6 || k.unguarded)
	if want4 == l4 && want6 == l6 {
		return nil
	}
	if err := k.firewall.SetFamilies(ctx, ruleset.SetLifted, want4, want6); err != nil {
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
