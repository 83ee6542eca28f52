package driver

import (
	"context"
	"net/netip"
	"slices"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/probehint"
	"github.com/weftnet/weft/internal/swarm"
)

// sweepBits is the prefix length of the IPv4 block that is scanned if addresses cannot be foreseen.
const sweepBits = 24

// probeAndScan probes an address, and meanwhile scans those that the network may need next: the engine creates a
// network's endpoints one after the other. A swarm's task always gets a full probe, because its address moves between
// nodes.
func (d *Driver) probeAndScan(ctx context.Context, n *network, link string, a netip.Addr) (r datapath.ProbeResult, err error) {
	if d.probeWithScan == nil || swarm.IsNetwork(n.id) {
		r.Holder, r.Taken, err = d.lan.Probe(ctx, link, a)
		return r, err
	}
	hint := probehint.FromContext(ctx)
	return d.probeWithScan(ctx, link, a, func(again bool) []netip.Addr { return d.scanTargets(n, hint, a, again) })
}

// scanTargets implements [datapath.ScanTargets] for the probe of a.
func (d *Driver) scanTargets(n *network, hint probehint.Hint, a netip.Addr, again bool) []netip.Addr {
	list := addressesFrom(a.Next(), probehint.NextFree) // Docker's IPAM counts upwards.
	if hint.Expected != nil {
		list = hint.Expected()
	}
	if again && a.Is4() {
		block := netip.PrefixFrom(a, sweepBits).Masked()
		list = append(list, addressesFrom(block.Addr(), 1<<(a.BitLen()-sweepBits))...)
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	s, _ := n.rec.Subnet(a)
	return slices.DeleteFunc(list, func(x netip.Addr) bool {
		usable := s.Pool.Contains(x.Prev()) && s.Pool.Contains(x.Next())
		// A container on a bridge would reply, and so need a full probe after its restart.
		return !usable || !n.traits.Parent && d.holderOn(n.lanLink(), x.String()) != nil
	})
}

// addressesFrom returns count consecutive addresses.
func addressesFrom(first netip.Addr, count int) (list []netip.Addr) {
	for a := first; a.IsValid() && len(list) < count; a = a.Next() {
		list = append(list, a)
	}
	return list
}
