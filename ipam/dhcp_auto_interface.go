package ipam

import (
	"context"
	"errors"
	"fmt"
	"net/netip"

	"github.com/weftnet/weft/internal/lanlink"
	"github.com/weftnet/weft/ipam/options"
)

// autoLink returns the interface that dhcp=auto means: the one with an address in the subnet, else that of the default
// route. An IPv6 pool has the interface of its network's IPv4 pool.
func (i *IPAM) autoLink(ctx context.Context, r options.Request) (string, error) {
	release, err := i.lockChanges(ctx, atServer)
	if err != nil {
		return "", err
	}
	four := i.latest
	release()
	if (r.V6 || r.Prefix.Addr().Is6()) && four.Prefix.Addr().Is4() && i.noteOn(four.Prefix).autoLink != "" && i.unmatched(four) < 0 {
		return four.DHCP(), nil
	}
	if r.Prefix.IsValid() {
		link, err := i.lanInterface(ctx, r.Prefix)
		if !errors.Is(err, lanlink.ErrNoAddress) {
			return link, lanlink.Advise(err, "dhcp")
		}
	}
	link, err := i.lanInterface(ctx)
	return link, lanlink.Advise(err, "dhcp")
}

// lanInterface calls LANInterface, or else chooses among Interfaces.
func (c Config) lanInterface(ctx context.Context, subnets ...netip.Prefix) (string, error) {
	if c.LANInterface != nil {
		return c.LANInterface(ctx, subnets...)
	}
	if c.Interfaces == nil {
		return "", errors.New("the host's interfaces are unknown; name one, as in dhcp=eth0")
	}
	addresses, uplink, err := c.Interfaces(ctx)
	if err != nil {
		return "", fmt.Errorf("read the host's interfaces: %w", err)
	}
	return lanlink.FromAddresses(addresses, uplink).Choose(subnets...)
}
