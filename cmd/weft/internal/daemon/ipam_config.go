package daemon

import (
	"context"
	"net/netip"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/internal/kernel"
	"github.com/weftnet/weft/ipam"
	"github.com/weftnet/weft/ipam/options"
)

// ipamConfig connects the IPAM to the other components. It takes method values of p.driver, so that must be set.
func (p *components) ipamConfig(s Settings, hostName string, rebooted bool, log *logrus.Logger) ipam.Config {
	pools, _ := s.poolRanges() // Settings.warnings reports an invalid POOLS.
	if s.scope == scopeGlobal {
		pools = options.ForSwarm(pools)
	}
	history, _ := s.historyTime() // Settings.warnings reports an invalid HISTORY.
	c := ipam.Config{
		State: s.state, Label: p.driver.SetLabels, OwnershipChanged: p.driver.OwnershipChanged, OnlyOverlays: p.driver.OnlyOverlays,
		LeaderAssigns: s.scope == scopeGlobal, Parents: p.driver.LinksWith,
		Store: p.weft, HostID: p.hostID, HostName: hostName, Host: p.kernel.InUse,
		Holders: p.driver.Subnets, CheckFree: p.driver.CheckFree,
		Used: p.driver.Used, Holds: p.driver.Holds, Lost: p.driver.Lost, Elsewhere: p.driver.Elsewhere,
		DHCP:      &dhcp.Client{Locate: p.driver.LinkToLAN, MayAwaitLink: p.driver.MayAwaitLink, MayUseClientMAC: p.driver.MaySendAsContainer},
		LinkToLAN: p.driver.LinkToLAN, Pools: pools, PreferRareSubnets: p.rareSubnets.Load, Log: log, History: history,
		Auxiliary: p.driver.Auxiliary, Gateways: p.driver.Gateways, Rebooted: rebooted, Tenants: p.networksOf, PoolUsers: p.driver.PoolUsers,
		AcceptsPlaceholder: p.driver.AcceptsPlaceholder,
		Addressed: func(ctx context.Context, link string) ([]netip.Prefix, error) {
			f, _, err := p.kernel.Link(ctx, link)
			return f.Addrs, err
		},
		LANInterface: p.kernel.LANInterface,
		DeriveDUID:   func() []byte { return deriveDUID(kernel.BoardID(), s) },
		Probe: func(ctx context.Context, link string, a netip.Addr) (string, bool, error) {
			mac, taken, err := p.kernel.Probe(ctx, link, a)
			return mac.String(), taken, err
		},
	}
	if p.shared != nil {
		c.Shared = p.shared
	} else if s.scope != scopeGlobal {
		c.Peers, c.Boot = p.cluster, p.run
	}
	return c
}
