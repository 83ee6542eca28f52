package doctor

import (
	"net/netip"
	"slices"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/ipam/space"
)

// checkAccidentalAnycast finds containers on networks of mode routed whose addresses another host may assign too.
// Addresses from --ip do not count, because that is how to ask for anycast.
func checkAccidentalAnycast(f Facts) (list []health.Finding) {
	if f.Engine == nil {
		return nil
	}
	for _, p := range f.Plugins {
		for _, n := range f.Engine.Networks {
			routed := slices.ContainsFunc(p.Networks, func(own status.Network) bool {
				return own.ID == n.ID && own.Mode == record.ModeRouted
			})
			if !routed {
				continue
			}
			if risky := f.automaticAddresses(n.ID, undividedSubnets(p, n)); len(risky) > 0 {
				list = append(list, health.AccidentalAnycast.Of("network "+n.Name, "%s", clipList(risky)))
			}
		}
	}
	return list
}

// undividedSubnets returns the subnets of a network in which this host assigns any address without asking others.
func undividedSubnets(p Plugin, n engine.Network) (list []netip.Prefix) {
	for _, s := range n.IPAM.Config {
		subnet, err := netip.ParsePrefix(s.Subnet)
		if err != nil || s.IPRange != "" && s.IPRange != s.Subnet {
			continue
		}
		undivided := n.IPAM.Driver == "default" && n.Scope == "local"
		for _, pool := range p.Pools {
			if pool.Pool == subnet.String() && pool.Space == space.Local && (pool.SubPool == "" || pool.SubPool == pool.Pool) {
				undivided = true
			}
		}
		if undivided {
			list = append(list, subnet)
		}
	}
	return list
}

// automaticAddresses lists the addresses in these subnets of a network that the user did not choose, each with its
// container.
func (f Facts) automaticAddresses(network string, subnets []netip.Prefix) (list []string) {
	for _, c := range f.Engine.Containers {
		for _, e := range c.Endpoints {
			if e.Network != network {
				continue
			}
			for _, subnet := range subnets {
				if subnet.Contains(e.IPv4) && e.IPAMConfig.IPv4Address == "" {
					list = append(list, e.IPv4.String()+" of "+c.Name)
				}
				if subnet.Contains(e.IPv6) && e.IPAMConfig.IPv6Address == "" {
					list = append(list, e.IPv6.String()+" of "+c.Name)
				}
			}
		}
	}
	return list
}
