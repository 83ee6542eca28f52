package overlay

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/overlay/internal/tunnelmon"
)

// All containers of a network need one MTU that every underlay between them carries. A network without a configured MTU
// starts with the lowest known MTU, and lowers it when another host or a changed underlay requires that. The MTU is
// never raised, because an unreachable host may still need the lower value.

// fitUnderlay lowers the MTU of networks to fit the underlay and the paths to other hosts. It does not lower a
// configured MTU, or go below what IPv6 needs; it reports such networks instead.
func (c *Cluster) fitUnderlay(ctx context.Context, f follower, u datapath.Underlay, now time.Time) {
	most := u.MTU - tunnelmon.Overhead(u.Addr)
	c.mu.Lock()
	if c.tunnelMTU != most {
		c.tunnelMTU, c.tunnelMTUSince = most, now
	}
	if now.Sub(c.tunnelMTUSince) < tunnelmon.StableTime {
		c.mu.Unlock()
		return
	}
	before := c.mtuWarnings
	c.mtuWarnings = nil
	lower := map[uint32]tunnelmon.Limit{}
	for vni, network := range c.networks {
		n, l := network.rec, c.tunnels.Limit(network.rec, u, now)
		if n.MTU <= l.NetworkMTU {
			continue
		}
		if n.Options.MTU == 0 && n.Bears(l.NetworkMTU) {
			lower[vni] = l
			continue
		}
		t := cluster.Warning{Peer: fmt.Sprintf("network with VNI %d", n.VNI), Since: now.UTC(), Reason: fmt.Sprintf(
			"mtu %d does not fit into the underlay any more: %s carries %d and the tunnel adds %d, at most %d",
			n.MTU, l.Source, l.PathMTU, l.PathMTU-l.NetworkMTU, l.NetworkMTU),
			Remedy: "raise the MTU of " + l.Source}
		if n.Bears(l.NetworkMTU) {
			t.Remedy = fmt.Sprintf("create the network again on all hosts with -o mtu=%d, or %s", l.NetworkMTU, t.Remedy)
		}
		if i := slices.IndexFunc(before, func(o cluster.Warning) bool { return o.Peer == t.Peer }); i >= 0 {
			t.Since = before[i].Since
		} else {
			c.c.Log.Warnf("%s: %s", t.Peer, t.Reason)
		}
		c.mtuWarnings = append(c.mtuWarnings, t)
	}
	slices.SortFunc(c.mtuWarnings, func(a, b cluster.Warning) int { return cmp.Compare(a.Peer, b.Peer) })
	c.mu.Unlock()
	for vni, l := range lower {
		c.lowerMTU(ctx, f, vni, l.NetworkMTU, fmt.Sprintf("%s carries %d", l.Source, l.PathMTU))
	}
}

// fitOthers lowers the MTU of a network to the lowest one that other hosts advertise.
func (c *Cluster) fitOthers(ctx context.Context, f follower, vni uint32) {
	c.mu.Lock()
	n := c.networks[vni]
	var rec record.Network
	if n != nil {
		rec = n.rec
	}
	c.mu.Unlock()
	least, host := c.table.LeastMTU(vni)
	if n == nil || least == 0 || least >= rec.MTU {
		return
	}
	c.lowerMTU(ctx, f, vni, least, fmt.Sprintf("host %s uses that MTU", host))
}

func (c *Cluster) lowerMTU(ctx context.Context, f follower, vni uint32, mtu int, why string) {
	before, err := f.LowerMTU(ctx, vni, mtu)
	switch {
	case err != nil && ctx.Err() == nil:
		c.c.Log.WithField("vni", vni).WithError(err).Warn("lower the MTU of the network")
	case err == nil && before != 0:
		c.c.Log.WithField("vni", vni).Warnf("the MTU is now %d, and was %d: %s. Containers that run keep theirs until they are started again", mtu, before, why)
	}
}
