package daemon

import (
	"context"
	"net/netip"

	"github.com/weftnet/weft/ipam/options"
)

// rareSubnetsKey marks an installation whose automatic subnets begin in a rarely used range. Only a new state gets the
// record: other hosts may have firewall rules and routes for the subnets that their networks get at each creation.
const rareSubnetsKey = "host/rare-subnets"

func (p *components) loadSubnetOrder(ctx context.Context) error {
	value, err := optionalValue(ctx, p.weft, rareSubnetsKey)
	p.rareSubnets.Store(value != "")
	return err
}

// restoreSubnetOrder takes the subnet of a network that an installation with lost records has left in Docker. If that
// installation began at 172.16.0.0, so does this one.
func (d *daemon) restoreSubnetOrder(ctx context.Context, subnet netip.Prefix) error {
	p, err := d.recoveredComponents()
	if err != nil {
		return err
	}
	if !p.rareSubnets.Load() || !options.IsCommonSubnet(subnet) {
		return nil
	}
	if err := p.weft.Delete(ctx, rareSubnetsKey); err != nil {
		return err
	}
	p.rareSubnets.Store(false)
	return nil
}
