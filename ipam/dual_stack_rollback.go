package ipam

import (
	"context"
	"net/netip"
	"time"

	"github.com/weftnet/weft/internal/swarm"
	"github.com/weftnet/weft/ipam/book"
	"github.com/weftnet/weft/ipam/space"
)

const (
	// siblingTime is the longest time between the engine's requests for the IPv4 and the IPv6 address of one endpoint.
	// The engine does nothing else in between.
	siblingTime = 2 * time.Second
	// otherDriverTime replaces siblingTime for networks of other drivers, whose endpoints are
	// unknown.
	otherDriverTime = 300 * time.Millisecond
)

// releaseSibling frees an address if the engine has just been refused the address of the other IP family for the same
// endpoint. The engine creates the endpoints of a network one after the other, so the address to free is the one
// without an endpoint. If another network has the same subnet, there may be two such addresses; releaseOverdue frees
// them later.
//
// For networks of other drivers, endpoints are unknown, and releaseOverdue does nothing. There, releaseSibling frees
// the address only if exactly one IPv4 address, which the engine requests first, was just leased on that link.
func (i *IPAM) releaseSibling(ctx context.Context, r addressRequest, requestedAt time.Time) {
	id, held := i.holder(r.id.Pool)
	if i.led && swarm.IsNetwork(id) || r.kind == book.Gateway || r.id.Global() || !held && (r.id.DHCP() == "" || r.id.Prefix.Addr().Is4()) {
		return
	}
	var p *pool
	var a netip.Addr
	var since time.Time
	n, within := 0, siblingTime
	if !held {
		within = otherDriverTime
	}
	for _, s := range i.siblings(r.id.Pool, id) {
		lost := i.noEndpoint(s) // s.mu is not held, because this calls the driver
		s.mu.Lock()
		for b, at := range s.Awaited(r.container) {
			if d := requestedAt.Sub(at); d >= 0 && d <= within && (!held || lost(b)) {
				p, a, since = s, b, at
				n++
			}
		}
		s.mu.Unlock()
	}
	if n != 1 {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	i.releaseUnused(ctx, p, a, since, "its endpoint was refused the address of the other family")
}

// siblings returns the pools of the other IP family that the network of a pool may have. id is the network; "" stands
// for a network of another driver, which leases both families on one link.
func (i *IPAM) siblings(k space.Pool, id string) (out []*pool) {
	for _, p := range i.poolsWhere(func(k space.Pool) bool { return !k.Global() }) {
		if p.Prefix.Addr().Is4() == k.Prefix.Addr().Is4() || id == "" && p.DHCP() != k.DHCP() {
			continue
		}
		if other, _ := i.holder(p.Pool); other == id {
			out = append(out, p)
		}
	}
	return out
}
