package ipam

import (
	"context"
	"errors"
	"net/netip"
	"time"

	"github.com/weftnet/weft/internal/supervise"
	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/space"
)

const (
	// auxWaitTime is how long a host waits for another one to mark its claim as auxiliary. It is less than sharedTime.
	auxWaitTime = 4 * time.Second
	// auxRetryEvery is the interval between attempts to claim an auxiliary address.
	auxRetryEvery = 250 * time.Millisecond
)

// mayBeAuxiliary reports whether a request may be for an --aux-address: containers request addresses only once the
// network exists. If the engine has requested the pool again, it also requests each auxiliary address once more.
func (c sharedSpace) mayBeAuxiliary(p *pool, r addressRequest) bool {
	if r.kind != allocator.Explicit || r.container != "" {
		return false
	}
	if _, exists := c.holder(p.Pool); !exists {
		return true
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.repeated == nil || p.repeated[r.want] || !r.auxiliary[r.want] {
		return false
	}
	p.repeated[r.want] = true
	return true
}

// claimAuxiliary claims an address, or leaves it with another host that has it as an --aux-address too. If that host is
// still creating its network, its claim is not marked as auxiliary yet, so claimAuxiliary retries.
func (c sharedSpace) claimAuxiliary(ctx context.Context, p *pool, r addressRequest) (netip.Addr, bool, error) {
	r.auxiliary = nil
	for start := time.Now(); ; {
		a, reserved, err := c.pick(ctx, p, r)
		if !errors.As(err, new(takenError)) {
			return a, reserved, err
		}
		p.mu.Lock()
		h, _ := p.claims.Other(r.want)
		p.mu.Unlock()
		if h.Kind == allocator.Auxiliary {
			return r.want, false, nil
		}
		if h.Kind != allocator.Explicit || time.Since(start) >= c.auxWaitTime {
			return a, false, err
		}
		if !supervise.Sleep(ctx, auxRetryEvery) {
			return a, false, err
		}
	}
}

// markAuxiliary marks this host's claims to auxiliary addresses. A request for an auxiliary address looks like a
// request for a container on another driver's network, so the marking has to wait until the network exists.
func (i *IPAM) markAuxiliary(ctx context.Context) {
	for _, p := range i.poolsWhere(space.Pool.Shared) {
		i.markAwaited(ctx, p)
	}
}

// markAwaited marks the auxiliary addresses among those that were just assigned, or found at the start.
func (i *IPAM) markAwaited(ctx context.Context, p *pool) {
	revs := map[netip.Addr]uint64{}
	p.mu.Lock()
	awaited := p.Awaited("")
	for a := range awaited {
		revs[a] = p.claims.Mine(a)
	}
	p.mu.Unlock()
	if len(revs) == 0 {
		return
	}
	ctx, cancel := i.withClusterTimeout(ctx, p.Pool)
	defer cancel()
	auxiliary := i.driver.Auxiliary(p.Tenant(), p.Prefix) // p.mu is not held, because this calls the driver
	for a, rev := range revs {
		if !auxiliary[a] {
			continue
		}
		if err := i.shared.MarkAuxiliary(ctx, p.Pool, a, rev); err != nil {
			i.log.WithField("pool", p.Prefix.String()).WithError(err).Debugf("address %s cannot be marked as auxiliary yet", a)
			continue
		}
		p.mu.Lock()
		if p.Since(a).Equal(awaited[a]) {
			p.Arrived(a)
		}
		p.mu.Unlock()
	}
}
