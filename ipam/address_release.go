package ipam

import (
	"context"
	"net/netip"
	"time"

	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/space"
)

// releaseAddress implements ReleaseAddress. For unknown addresses and pools it succeeds.
func (i *IPAM) releaseAddress(ctx context.Context, id space.ID, a netip.Addr) error {
	ctx, cancel := i.withClusterTimeout(ctx, id.Pool)
	defer cancel()
	if err := i.ensureLoadedOrDefer(ctx, id.Pool, a); err != nil {
		return err
	}
	p := i.pool(id.Pool)
	if p == nil || !p.Prefix.Contains(a) {
		return nil
	}
	b, err := p.lockAddress(ctx, a, func() bool { return p.Taken(a) && !p.heldRemotelyLocked(a) && !p.Router(a) })
	if b == nil {
		return err
	}
	return i.free(ctx, p, a, b)
}

// undoAssign releases an address that was allocated for a request that then failed. It works even after the request's
// context has ended.
func (i *IPAM) undoAssign(ctx context.Context, id space.ID, a netip.Addr) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	return i.releaseAddress(ctx, id, a)
}

// free deletes the record of a busy address and then frees the address in memory. If the deletion fails, the cleanup
// loop retries, because the engine ignores the error and never repeats the release.
//
// Upstream: Docker 29.6.0: daemon/libnetwork/endpoint.go, releaseIPAddresses.
func (i *IPAM) free(ctx context.Context, p *pool, a netip.Addr, b *busy) error {
	key := p.numberedKey(a)
	err := i.authority(p.Pool).release(ctx, p, a, i.history.End(p.historyKey(a), i.now()))
	if err != nil {
		i.queueRelease(p, a, b)
		return err
	}
	i.history.Ended(p.historyKey(a))
	name, lost := p.finishRelease(a, b, key, i.now())
	i.forgetNames(ctx, p, lost)
	if name != "" { // saving the binding records the order of releases
		i.saveName(ctx, p, name)
	}
	return nil
}

// queueRelease leaves a busy address, whose record could not be deleted, to the cleanup loop.
func (i *IPAM) queueRelease(p *pool, a netip.Addr, b *busy) {
	p.mu.Lock()
	defer p.mu.Unlock()
	close(b.done)
	b.queued = true
	i.queueCleanup(cleanup{pool: p, addr: a, busy: b})
}

// finishRelease frees a busy address whose record is deleted. It returns the name that the address is bound to, and the
// bindings that have ended.
func (p *pool) finishRelease(a netip.Addr, b *busy, clientKey string, now time.Time) (name string, lost []allocator.Binding) {
	p.mu.Lock()
	defer p.mu.Unlock()
	close(b.done)
	if !p.IsGateway(a) {
		lost = p.Return(a, clientKey, now)
	}
	p.unmarkLocked(a)
	name = p.At(a).Name
	p.endWriteLocked(a, b)
	return name, lost
}

// unmarkLocked frees an address in memory; p.mu is held.
func (p *pool) unmarkLocked(a netip.Addr) {
	p.Free(a)
	p.DropGateway(a)
	p.claims.Released(a)
}
