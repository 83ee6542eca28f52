package kernel

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/weftnet/weft/internal/kernel/nft/ruleset"
	"github.com/weftnet/weft/internal/kernel/rtnl"
)

// DropSavedGuard is for the first start after a boot, before Renew. A guard then comes from a saved firewall, and does
// not mean that weft has turned forwarding on. DropSavedGuard deletes it with its tables, which are just as stale.
//
// It does nothing if the instance has links. It has run in this boot then, with other records or without storing a boot
// ID.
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
	state4, err4 := k.forwarding4.state()
	state6, err6 := k.forwarding6.state()
	if err := errors.Join(err4, err6); err != nil {
		return err
	}
	// A signature shows that some instance has turned forwarding on in this boot, so that guard is due.
	due4, due6 := guard4 && state4.Signed(), guard6 && state6.Signed()
	if due4 || due6 {
		return k.keepGuardsLocked(ctx, due4, due6)
	}
	k.log.Info("deleting the forwarding guard and the nft tables that a saved firewall has loaded")
	return k.firewall.Drop(ctx)
}

// keepGuardsLocked deletes the guard of each family that is not to be kept.
func (k *Kernel) keepGuardsLocked(ctx context.Context, keep4, keep6 bool) error {
	for _, set := range guardSets {
		has4, has6 := k.firewall.Families(set)
		if err := k.firewall.SetFamilies(ctx, set, has4 && keep4, has6 && keep6); err != nil {
			return err
		}
	}
	return nil
}

// hasLinks reports whether the host has a link of this instance.
func (k *Kernel) hasLinks(ctx context.Context) (bool, error) {
	all, err := k.links.List(ctx)
	if err != nil {
		return false, fmt.Errorf("list links: %w", err)
	}
	return slices.ContainsFunc(all, rtnl.Link.Ours), nil
}
