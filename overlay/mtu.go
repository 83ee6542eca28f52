package overlay

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
)

// All containers of a network need one MTU that every underlay between them carries. A network without a configured
// MTU starts with the lowest one known, and lowers it when another host or a changed underlay requires that. It never
// raises it: an unreachable host may still need the lower one.

// overhead returns how much a tunnel adds to a packet, in bytes: Ethernet, VXLAN (RFC 7348
// §5), UDP and IP.
func overhead(underlay netip.Addr) int {
	if underlay.Is4() {
		return 14 + 8 + 8 + 20
	}
	return 14 + 8 + 8 + 40
}

// encryptedMTU returns the MTU of the WireGuard device for an underlay's MTU, in bytes. WireGuard adds a header and a
// tag of 16 bytes each, a UDP header, and an IP header of at most 40 bytes. IPsec adds no more: a header and a counter
// of 8 bytes each, at most 5 bytes of padding, and a tag of 16.
func encryptedMTU(underlay int) int { return max(minEncryptedMTU, underlay-40-8-16-16) }

// minEncryptedMTU is the lowest MTU of a link with an IPv6 address (RFC 8200, 5).
const minEncryptedMTU = 1280

// minUnderlayMTU is the lowest MTU of an underlay for encryption.
const minUnderlayMTU = minEncryptedMTU + 80

// maxMTU returns the highest MTU that containers of a network can have on an underlay.
func maxMTU(n record.Network, u datapath.Underlay) int {
	if n.Options.Encrypted != "" {
		return encryptedMTU(u.MTU) - overhead(netip.IPv6Unspecified())
	}
	return u.MTU - overhead(u.Addr)
}

// fitTime is how long an underlay must keep an MTU before networks follow it. Interfaces
// may have another one for some seconds while a host starts, and a lowered MTU stays low on
// all hosts.
const fitTime = time.Minute

// fitUnderlay lowers the MTU of networks to fit the underlay and the paths to other hosts. It does not lower a
// configured MTU, or go below what IPv6 needs; it reports such networks instead.
func (c *Cluster) fitUnderlay(ctx context.Context, f follower, u datapath.Underlay, now time.Time) {
	most := u.MTU - overhead(u.Addr)
	c.mu.Lock()
	if c.most != most {
		c.most, c.mostSince = most, now
	}
	if now.Sub(c.mostSince) < fitTime {
		c.mu.Unlock()
		return
	}
	before := c.tight
	c.tight = nil
	lower := map[uint32]limit{}
	for vni, network := range c.networks {
		n, l := network.rec, c.tunnels.limit(network.rec, u, now)
		if n.MTU <= l.most {
			continue
		}
		if n.Options.MTU == 0 && n.Bears(l.most) {
			lower[vni] = l
			continue
		}
		t := cluster.Trouble{Peer: fmt.Sprintf("network with VNI %d", n.VNI), Since: now.UTC(), Reason: fmt.Sprintf(
			"mtu %d does not fit into the underlay any more: %s carries %d and the tunnel adds %d, at most %d", n.MTU, l.what, l.carries, l.carries-l.most, l.most),
			Remedy: "raise the MTU of " + l.what}
		if n.Bears(l.most) {
			t.Remedy = fmt.Sprintf("create the network again on all hosts with -o mtu=%d, or %s", l.most, t.Remedy)
		}
		if i := slices.IndexFunc(before, func(o cluster.Trouble) bool { return o.Peer == t.Peer }); i >= 0 {
			t.Since = before[i].Since
		} else {
			c.c.Log.Warnf("%s: %s", t.Peer, t.Reason)
		}
		c.tight = append(c.tight, t)
	}
	slices.SortFunc(c.tight, func(a, b cluster.Trouble) int { return cmp.Compare(a.Peer, b.Peer) })
	c.mu.Unlock()
	for vni, l := range lower {
		c.shrink(ctx, f, vni, l.most, fmt.Sprintf("%s carries %d", l.what, l.carries))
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
	c.shrink(ctx, f, vni, least, fmt.Sprintf("host %s uses that MTU", host))
}

func (c *Cluster) shrink(ctx context.Context, f follower, vni uint32, mtu int, why string) {
	before, err := f.LowerMTU(ctx, vni, mtu)
	switch {
	case err != nil && ctx.Err() == nil:
		c.c.Log.WithField("vni", vni).WithError(err).Warn("lower the MTU of the network")
	case err == nil && before != 0:
		c.c.Log.WithField("vni", vni).Warnf("the MTU is now %d, and was %d: %s. Containers that run keep theirs until they are started again", mtu, before, why)
	}
}
