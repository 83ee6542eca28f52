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

// ipamConfig connects the IPAM to the other components. p.driver must be set.
func (p *components) ipamConfig(s Settings, hostName string, rebooted bool, log *logrus.Logger) ipam.Config {
	pools, _ := s.poolRanges() // Settings.warnings reports an invalid POOLS.
	if s.scope == scopeGlobal {
		pools = options.ForSwarm(pools)
	}
	history, _ := s.historyTime() // Settings.warnings reports an invalid HISTORY.
	c := ipam.Config{
		Driver: p.driver, State: s.state, LeaderAssigns: s.scope == scopeGlobal, Rebooted: rebooted,
		Store: p.weft, HostID: p.hostID, HostName: hostName, Host: p.kernel.InUse,
		DHCP:  &dhcp.Client{Locate: p.driver.LinkToLAN, MayAwaitLink: p.driver.MayAwaitLink, MayUseClientMAC: p.driver.MaySendAsContainer},
		Pools: pools, PreferRareSubnets: p.rareSubnets.Load, Log: log, History: history,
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
