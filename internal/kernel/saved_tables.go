package kernel

import (
	"context"
	"fmt"
	"slices"

	"github.com/weftnet/weft/internal/kernel/nft/ruleset"
	"github.com/weftnet/weft/internal/kernel/rtnl"
)

// DropSavedGuard is for the first start after a boot, before Renew. A guard then comes from a saved firewall, and does
// not mean that weft has turned forwarding on. DropSavedGuard deletes it with its tables, which are just as stale.
//
// It does nothing if the instance has links. It has run in this boot then, with other records or as a release that
// stores no boot ID.
func (k *Kernel) DropSavedGuard(ctx context.Context) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	guard4, guard6 := k.firewall.Families(ruleset.SetGuard)
	if !guard4 && !guard6 {
		return nil
	}
	if used, err := k.hasLinks(ctx); err != nil || used {
		return err
	}
	state, err := k.sysctl.IPv6Forwarding()
	if err != nil {
		return err
	}
	if guard6 && state.Signed() { // Some instance has turned it on in this boot, so this guard is due.
		return k.firewall.SetFamilies(ctx, ruleset.SetGuard, false, true)
	}
	k.log.Info("deleting the forwarding guard and the nft tables that a saved firewall has loaded")
	return k.firewall.Drop(ctx)
}

// hasLinks reports whether the host has a link of this instance.
func (k *Kernel) hasLinks(ctx context.Context) (bool, error) {
	all, err := k.links.List(ctx)
	if err != nil {
		return false, fmt.Errorf("list links: %w", err)
	}
	return slices.ContainsFunc(all, rtnl.Link.Ours), nil
}
