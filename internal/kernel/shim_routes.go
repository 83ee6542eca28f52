package kernel

import (
	"context"
	"fmt"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/kernel/rtnl"
)

// refreshShimRoutes lists the links for setShimRoutes.
func (k *Kernel) refreshShimRoutes(ctx context.Context) error {
	all, err := k.links.List(ctx)
	if err != nil {
		return fmt.Errorf("list links: %w", err)
	}
	return k.setShimRoutes(ctx, all)
}

// setShimRoutes tells the firewall which addresses the administrator routes through a shim. LAN containers there reach
// the host without weft's help, and a published port must not end that. The set stays empty while no rule needs it.
func (k *Kernel) setShimRoutes(ctx context.Context, all []rtnl.Link) error {
	k.shimRoutesMu.Lock()
	defer k.shimRoutesMu.Unlock()
	if !k.hasPortsOnlyEndpoints() {
		return k.firewall.SetShimRouted(ctx, nil)
	}
	routed, err := k.links.ShimRouted(ctx, all)
	if err != nil {
		return err
	}
	return k.firewall.SetShimRouted(ctx, routed)
}

func (k *Kernel) hasPortsOnlyEndpoints() bool {
	return k.firewall.HasElements(datapath.SetPortsOnlyEndpoints)
}

func isPortsOnlyEndpoint(e datapath.Element) bool { return e.Set == datapath.SetPortsOnlyEndpoints }
