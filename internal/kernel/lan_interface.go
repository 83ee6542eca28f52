package kernel

import (
	"context"
	"errors"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/lanlink"
)

// LANInterface returns the result of [lanlink.Host.Choose] for this host.
func (k *Kernel) LANInterface(ctx context.Context, subnets ...netip.Prefix) (string, error) {
	host, err := k.lanChoices(ctx, subnets)
	if err != nil {
		return "", err
	}
	return host.Choose(subnets...)
}

// PrimaryInterface returns the result of [lanlink.Host.Primary] for this host.
func (k *Kernel) PrimaryInterface(ctx context.Context) (string, error) {
	host, err := k.lanChoices(ctx, nil)
	if err != nil {
		return "", err
	}
	return host.Primary()
}

// LANInterfaces returns the result of [lanlink.Host.Uplinks] for this host.
func (k *Kernel) LANInterfaces(ctx context.Context) ([]string, error) {
	host, err := k.lanChoices(ctx, nil)
	return host.Uplinks(), err
}

// lanChoices describes the host for the choice of the LAN's interface. It reads only the links that have a default
// route or an address in the subnets: discovery calls it every few seconds, also on hosts with thousands of links.
func (k *Kernel) lanChoices(ctx context.Context, subnets []netip.Prefix) (lanlink.Host, error) {
	routes, err := k.links.Routes(ctx, unix.RT_TABLE_MAIN)
	if err != nil {
		return lanlink.Host{}, err
	}
	addrs, err := k.links.AddressesOf(ctx)
	if err != nil {
		return lanlink.Host{}, err
	}
	var indexes []int
	for _, r := range defaultRoutes(routes) {
		for _, hop := range r.Hops {
			if hop.Link != 0 && !slices.Contains(indexes, hop.Link) {
				indexes = append(indexes, hop.Link)
			}
		}
	}
	routed := len(indexes)
	inSubnets := func(a netip.Prefix) bool { return slices.ContainsFunc(subnets, a.Overlaps) }
	for index, list := range addrs {
		if slices.ContainsFunc(list, inSubnets) && !slices.Contains(indexes, index) {
			indexes = append(indexes, index)
		}
	}
	var host lanlink.Host
	for i, index := range indexes {
		x, err := k.links.At(index)
		if errors.Is(err, datapath.ErrAbsent) {
			continue
		}
		if err != nil {
			return lanlink.Host{}, err
		}
		host.Links = append(host.Links, lanlink.Link{
			Name: x.Name, Kind: x.Kind, Ethernet: x.Ethernet, Carrier: x.Carrier, Port: x.Port, Ours: x.Ours() || x.Another(), Addrs: addrs[index],
		})
		if i < routed {
			host.Defaults = append(host.Defaults, x.Name)
		}
	}
	return host, nil
}
