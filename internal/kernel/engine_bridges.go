package kernel

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weftnet/weft/internal/kernel/rtnl"
	"github.com/weftnet/weft/internal/lanlink"
	"github.com/weftnet/weft/internal/supervise"
)

// clientLinksPause limits how often the links are listed while many of them change.
const clientLinksPause = 250 * time.Millisecond

// followClientLinks calls refreshClientLinks after changes of links, until ctx ends.
func (k *Kernel) followClientLinks(ctx context.Context, changed <-chan struct{}) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
		_ = k.refreshClientLinks(ctx) // Owned tries again, and reports the error.
		supervise.Sleep(ctx, clientLinksPause)
	}
}

// refreshClientLinks tells the firewall which bridges are the engine's. The set stays empty while no network has
// host access, so that an idle plugin creates no table.
func (k *Kernel) refreshClientLinks(ctx context.Context) (err error) {
	k.clientLinksMu.Lock()
	defer k.clientLinksMu.Unlock()
	var all []rtnl.Link
	if k.firewall.HasHostAccess() {
		if all, err = k.links.List(ctx); err != nil {
			return fmt.Errorf("list links: %w", err)
		}
	}
	return k.firewall.SetEngineBridges(ctx, engineBridgesAmong(all))
}

// engineBridgesAmong returns the bridges that Docker has named, and whose ports are all veths.
//
// A rule could match only a name's prefix, and so br-guest too. Other ports may lead to a VPN or to virtual machines,
// which must not appear under the host's LAN address.
func engineBridgesAmong(all []rtnl.Link) (names []string) {
	shared := make(map[int]bool)
	for _, x := range all {
		if x.Kind != "veth" {
			shared[x.Master] = true
		}
	}
	for _, x := range all {
		if x.Kind == "bridge" && !x.Ours() && !x.Another() && !shared[x.Index] && lanlink.IsDockerBridge(x.Name) {
			names = append(names, x.Name)
		}
	}
	slices.Sort(names)
	return names
}
