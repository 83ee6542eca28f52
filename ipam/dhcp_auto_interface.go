package ipam

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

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
	if i.interfaces == nil {
		return "", errors.New("the host's interfaces are unknown; name one, as in dhcp=eth0")
	}
	addresses, uplink, err := i.interfaces(ctx)
	if err != nil {
		return "", fmt.Errorf("read the host's interfaces: %w", err)
	}
	inSubnet := func(a netip.Prefix) bool { return !a.IsSingleIP() && r.Prefix.Overlaps(a.Masked()) }
	var found []string
	for link, list := range addresses {
		if slices.ContainsFunc(list, inSubnet) {
			found = append(found, link)
		}
	}
	slices.Sort(found)
	switch {
	case len(found) == 1:
		return found[0], nil
	case len(found) > 1 && !slices.Contains(found, uplink):
		return "", fmt.Errorf("%s have addresses in subnet %s; name one, as in dhcp=%s", strings.Join(found, " and "), r.Prefix, found[0])
	case uplink == "":
		return "", errors.New("this host has no default route; name an interface, as in dhcp=eth0")
	}
	return uplink, nil
}
