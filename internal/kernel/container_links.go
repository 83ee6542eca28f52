package kernel

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/kernel/sysctl"
)

// routedContainerLinks returns the names of the links through which the host routes a family to containers. It reads
// only the kernel, so it also finds the containers of stopped instances, of lost records and of other programs.
func (k *Kernel) routedContainerLinks(ctx context.Context, family sysctl.Family) ([]string, error) {
	links, err := k.containerLinks(ctx, family)
	if err != nil || len(links) == 0 {
		return nil, err
	}
	routes, err := k.links.Routes(ctx, unix.RT_TABLE_UNSPEC)
	if err != nil {
		return nil, err
	}
	local := map[netip.Prefix]bool{} // An address with the prefix length 128 has a unicast route too.
	for _, r := range routes {
		if r.Type == unix.RTN_LOCAL {
			local[r.To] = true
		}
	}
	var names []string
	for _, r := range routes {
		inFamily := r.To.Addr().Is6() == (family == sysctl.IPv6)
		if r.Type != unix.RTN_UNICAST || !inFamily || !r.To.Addr().IsGlobalUnicast() || local[r.To] {
			continue
		}
		for _, hop := range r.Hops {
			if name, ok := links[hop.Link]; ok {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// containerLinks returns, by index, the names of the links through which the host may route to containers: the host
// sub-interfaces of all instances, and the bridges that have a veth. On a bridge that leads to the LAN, only weft's
// veths count, for their published ports: other guests use the LAN's router.
func (k *Kernel) containerLinks(ctx context.Context, family sysctl.Family) (map[int]string, error) {
	all, err := k.links.List(ctx)
	if err != nil {
		return nil, fmt.Errorf("list links: %w", err)
	}
	uplinks, err := k.uplinksAmong(ctx, all)
	if err != nil {
		return nil, err
	}
	bridges := map[int]string{}
	for _, l := range all {
		if l.Kind == "bridge" && !k.firewall.Internal(l.Name) {
			bridges[l.Index] = l.Name
		}
	}
	links := map[int]string{}
	for _, l := range all {
		byWeft := l.Ours() || l.Another()
		bridge, isPort := bridges[l.Master]
		switch {
		case byWeft && (l.Kind == "macvlan" || l.Kind == "ipvlan"):
			links[l.Index] = l.Name
		case l.Kind == "veth" && isPort && (byWeft || !slices.Contains(uplinks, bridge)):
			links[l.Master] = bridge
		case l.Kind == "vxlan" && isPort && l.Another() && family == sysctl.IPv4: // It may publish the ports of other hosts' containers.
			links[l.Master] = bridge
		}
	}
	return links, nil
}
