package kernel

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/rtnl"
	"github.com/weftnet/weft/internal/lanlink"
	"github.com/weftnet/weft/internal/supervise"
)

// engineBridgesPause limits how often the links are listed while many of them change.
const engineBridgesPause = 250 * time.Millisecond

// followEngineBridges calls refreshEngineBridges after changes of links, until ctx ends.
func (k *Kernel) followEngineBridges(ctx context.Context, changed <-chan struct{}) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-changed:
		}
		_ = k.refreshEngineBridges(ctx) // Owned tries again, and reports the error.
		supervise.Sleep(ctx, engineBridgesPause)
	}
}

// refreshEngineBridges tells the firewall which bridges are the engine's. The set stays empty while no LAN container
// needs it, so that an idle plugin creates no table.
func (k *Kernel) refreshEngineBridges(ctx context.Context) error {
	k.engineBridgesMu.Lock()
	defer k.engineBridgesMu.Unlock()
	if !k.hasLANSources() {
		return k.firewall.SetEngineBridges(ctx, nil)
	}
	all, err := k.links.List(ctx)
	if err != nil {
		return fmt.Errorf("list links: %w", err)
	}
	return k.firewall.SetEngineBridges(ctx, engineBridgesAmong(all))
}

func (k *Kernel) hasLANSources() bool {
	return k.firewall.HasElements(datapath.SetLANSource)
}

func isLANSource(e datapath.Element) bool { return e.Set == datapath.SetLANSource }

// engineBridgesAmong returns the bridges that Docker has named, and whose ports are all veths.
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
