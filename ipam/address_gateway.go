package ipam

import (
	"context"
	"fmt"
	"net/netip"
	"time"

	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/space"
)

// assignGateway assigns the gateway of a network, and reports whether it was assigned before.
func (i *IPAM) assignGateway(ctx context.Context, p *pool, r addressRequest) (a netip.Addr, again bool, err error) {
	if p.Local() { // the lock keeps networks that share the pool from being added or removed meanwhile
		release, err := i.lockChanges(ctx, atDisk)
		if err != nil {
			return netip.Addr{}, false, err
		}
		defer release()
	}
	if r.want.IsValid() {
		if err := p.reservedGateway(r); err != nil {
			return netip.Addr{}, false, err
		}
		if again, err = i.assignExplicit(ctx, p, r); err == nil {
			p.markUserGateway(r.want)
			err = i.claimGatewayLocked(ctx, p, r.id, r.want)
		}
		return r.want, again, err
	}
	if a, err = i.assignNext(ctx, p, r); err != nil {
		return a, false, err
	}
	p.mu.Lock()
	p.Guess = a
	first, _ := r.id.Auto()
	name := p.ReservedFor(first)
	p.mu.Unlock()
	if name != "" {
		i.log.WithField("pool", r.id.String()).Infof("gateway %s: %s is reserved for %s", a, first, name)
	}
	return a, false, i.claimGatewayLocked(ctx, p, r.id, a)
}

// claimGatewayLocked records which network of a pool requested a gateway. The gateway's own record is written first. If
// the process dies in between, Load drops the gateway. The caller holds the changes lock if the pool is local.
func (i *IPAM) claimGatewayLocked(ctx context.Context, p *pool, id space.ID, a netip.Addr) error {
	if !p.Local() {
		return nil
	}
	p.mu.Lock()
	next := p.Draft()
	news, gone := next.Claim(id.Sub, a)
	p.mu.Unlock()
	if gone {
		return errPoolGone
	}
	if news && len(next.Ranges()) > 1 {
		if err := i.writePoolLocked(ctx, p, &next, netip.Prefix{}); err != nil {
			i.releaseUnusedGateway(ctx, p, a)
			return err
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.Claim(id.Sub, a)
	return nil
}

// releaseUnusedGateway frees a gateway that no network has.
func (i *IPAM) releaseUnusedGateway(ctx context.Context, p *pool, a netip.Addr) {
	b := p.beginGatewayRelease(a)
	if b == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	_ = i.free(ctx, p, a, b) // if the release fails, the cleanup loop retries it
}

// beginGatewayRelease marks a gateway as busy. It returns nil if a network has it, or if it is busy already.
func (p *pool) beginGatewayRelease(a netip.Addr) *busy {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.Claimed(a) || p.busy[a] != nil {
		return nil
	}
	return p.beginWriteLocked(a)
}

// reservedGateway returns an error if the address of a new gateway is reserved for a container. An
// existing gateway stays.
func (p *pool) reservedGateway(r addressRequest) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	name := p.ReservedFor(r.want)
	if r.kind != allocator.Gateway || name == "" || p.Taken(r.want) {
		return nil
	}
	return fmt.Errorf("gateway %s of pool %s is reserved for %s; choose another --gateway, or another address in --ipam-opt reserve.%s=",
		r.want, p.Prefix, name, name)
}

// markUserGateway notes that a user has explicitly set a gateway that weft had chosen automatically, perhaps for
// another network with the subnet.
func (p *pool) markUserGateway(gateway netip.Addr) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.Guess == gateway {
		p.Guess = netip.Addr{}
	}
}

// agreedGateway returns the gateway that the hosts of a space have agreed on for a pool, if any. It
// returns an error if want is another one.
func (i *IPAM) agreedGateway(ctx context.Context, p *pool, want netip.Addr) (netip.Addr, error) {
	tp, err := i.shared.Agreed(ctx, p.Pool)
	if err != nil {
		return netip.Addr{}, fmt.Errorf("gateway of pool %s in space %s: %w", p.Prefix, p.SpaceTitle(), err)
	}
	if want.IsValid() && tp.Gateway.IsValid() && want != tp.Gateway {
		return netip.Addr{}, fmt.Errorf("gateway %s of pool %s in space %s: host %s has set %s; set the same on every host, or none",
			want, p.Prefix, p.SpaceTitle(), tp.By, tp.Gateway)
	}
	if tp.Gateway.IsValid() {
		p.mu.Lock()
		defer p.mu.Unlock()
		if !p.Taken(tp.Gateway) {
			p.claims.Wrote(tp.Gateway, allocator.Gateway, 0, nil)
		}
	}
	return tp.Gateway, nil
}

// nextLocked returns the next address to assign; p.mu is held. has means that the address is the network's existing
// gateway.
func (p *pool) nextLocked(r addressRequest, now time.Time) (a netip.Addr, has, ok bool) {
	if gw := p.Gateway(r.id.Sub); r.kind == allocator.Gateway && gw.IsValid() && p.busy[gw] == nil {
		if p.Global() || p.adopted && !p.Shared() || len(p.Ranges()) > 1 {
			return gw, true, true
		}
		if p.Shared() { // reuse the gateway of a host that died before all hosts had agreed on it
			return gw, false, true
		}
	}
	a, ok = p.Next(r.search(), now)
	return a, false, ok
}
