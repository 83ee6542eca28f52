package prefetch

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/weftnet/weft/internal/ipamapi"
	"github.com/weftnet/weft/internal/supervise"
	"github.com/weftnet/weft/ipam/internal/allocator"
)

const (
	// SyncInterval is the pause between two rounds of syncing with the server, if nothing changes.
	SyncInterval = 5 * time.Second
	compareEvery = time.Minute // how often the addresses are compared with the server's list; reading the status causes an earlier comparison
	// releaseDelay is how long a freed address is kept before it is released at the server: its container may be
	// restarting, and neighbors have cached its MAC address.
	releaseDelay = time.Minute
)

var errIdle = errors.New("nothing to do")

// Changed wakes Run, which then syncs the prefetch pools with their servers.
func (p *Pool) Changed() { supervise.Wake(p.client.Wake) }

// Run syncs the prefetch pools with their servers until ctx ends. Each has its own goroutine, so that a server that
// hangs delays no other.
func (c *Client) Run(ctx context.Context) error {
	var running sync.WaitGroup
	defer running.Wait()
	workers := map[*Pool]chan struct{}{}
	for ctx.Err() == nil {
		var again <-chan time.Time
		for _, p := range c.all() {
			again = time.After(c.SyncInterval)
			if workers[p] == nil {
				wake := make(chan struct{}, 1)
				workers[p] = wake
				running.Go(func() { p.syncOnWake(ctx, wake) })
			}
		}
		for p, wake := range workers {
			supervise.Wake(wake)
			if p.snapshot().phase == deleted {
				close(wake)
				delete(workers, p)
			}
		}
		select {
		case <-c.Wake:
		case <-again:
		case <-ctx.Done():
		}
	}
	return nil
}

// syncOnWake runs a sync round for each signal, until the channel is closed or ctx ends.
func (p *Pool) syncOnWake(ctx context.Context, wake <-chan struct{}) {
	for {
		select {
		case _, open := <-wake:
			if !open {
				return
			}
			p.syncRound(ctx)
		case <-ctx.Done():
			return
		}
	}
}

// Sync syncs all prefetch pools once, as a round of Run does, and waits for the result.
func (c *Client) Sync(ctx context.Context) {
	for _, p := range c.all() {
		p.syncRound(ctx)
	}
}

// syncRound makes the calls to the server that are due. Requests for containers can run between any two calls.
func (p *Pool) syncRound(ctx context.Context) {
	err := p.repeat(ctx, p.stepLocked)
	if err != nil {
		_ = p.repeat(ctx, p.pushChangeLocked) // a failing list or allocation must not delay binds; only the first error is reported
	}
	if p.snapshot().hasPool() && !isUnreachable(err) {
		yieldErr := p.with(ctx, p.callLock, func() error { return p.yieldSparesLocked(ctx) })
		err = cmp.Or(err, yieldErr)
	}
	if p.snapshot().phase != serving {
		err = p.with(ctx, p.joining, func() error { return p.releaseLocked(ctx) })
	}
	err = cmp.Or(err, p.label(ctx))
	previous := p.snapshot().syncErr
	p.note(func(st *state) { st.syncErr = err })
	if err != nil && previous == nil && ctx.Err() == nil {
		p.client.Log.WithField("pool", p.snapshot().Subnet.String()).WithError(err).Warn("updating the address server failed; trying again")
	}
}

// repeat calls step, with callLock held, until it fails or has nothing left to do.
func (p *Pool) repeat(ctx context.Context, step func(context.Context) error) (err error) {
	for labels := true; err == nil && p.snapshot().hasPool(); {
		labels = labels && p.label(ctx) == nil // a container may run without labels; syncRound reports a failure
		err = p.with(ctx, p.callLock, func() error { return step(ctx) })
	}
	if errors.Is(err, errIdle) {
		return nil
	}
	return err
}

// stepLocked makes the most urgent call to the server; callLock is held.
func (p *Pool) stepLocked(ctx context.Context) error {
	st := p.snapshot()
	if st.Taking != nil {
		return p.allocateLocked(ctx, netip.Addr{})
	}
	if age := p.client.Now().Sub(st.compared); age >= compareEvery || age >= 2*SyncInterval && st.watched {
		if err := p.compareLocked(ctx); err != nil {
			return err
		}
		return p.trimLocked(ctx)
	}
	pushErr := p.pushChangeLocked(ctx)
	if pushErr == nil || !p.lacksSpare() {
		return pushErr
	}
	return p.addSpareLocked(ctx)
}

func (p *Pool) lacksSpare() bool {
	free, _, spare := p.unused()
	return len(free) < spare
}

// addSpareLocked allocates a spare address. After a refusal, it fails until the next comparison; callLock is held.
func (p *Pool) addSpareLocked(ctx context.Context) error {
	if full := p.snapshot().full; full != nil {
		return full
	}
	err := p.allocateLocked(ctx, netip.Addr{})
	if p.snapshot().Taking == nil {
		p.note(func(st *state) { st.full = err })
	}
	return err
}

// pushChangeLocked sends one change of an address to the server. An address whose last call failed comes last; callLock
// is held.
func (p *Pool) pushChangeLocked(ctx context.Context) error {
	r := p.snapshot()
	failedLast := func(a, b netip.Addr) int { return cmp.Or(r.Grants[a].failed.Compare(r.Grants[b].failed), a.Compare(b)) }
	for _, a := range slices.SortedFunc(maps.Keys(r.Grants), failedLast) {
		switch g, taken := r.Grants[a], p.Taken(a); {
		case g.Back && !taken:
			p.noteGrant(a, func(g *grant) { g.failed = time.Now() }) // mark the address as failed until the release succeeds
			return p.releaseAddressLocked(ctx, a)
		case g.Use.Endpoint != "" && !taken:
			return p.saveGrant(ctx, a, func(now *grant) {
				if now.Use.Endpoint == g.Use.Endpoint {
					now.Use.Endpoint, now.Use.Name, now.Due = "", "", true
				}
			})
		case g.Due && r.owns(a):
			p.noteGrant(a, func(g *grant) { g.failed = time.Time{} })
			if err := p.bindLocked(ctx, a); err != nil && p.snapshot().Grants[a].Due {
				p.noteGrant(a, func(g *grant) { g.failed = time.Now() })
				return fmt.Errorf("address %s: %w", a, err)
			}
			return nil // a refusal is not retried; the status shows it
		}
	}
	return errIdle
}

// neededLocked reports whether an address must stay on this host. The pool's lock is held.
func (p *Pool) neededLocked(al *allocator.Allocator, a netip.Addr) bool {
	return al.Taken(a) || al.ReservedFor(a) != "" || p.IsStatic(al, a)
}

// unused returns the addresses that need not stay on this host: the free ones in ascending order, and
// those that are bound to a name, the last released first and those of generated names last. spare is how many of each
// the Pool should have.
//
// Keeping more than spare bound addresses would hoard one for each name that the engine makes up.
func (p *Pool) unused() (free, bound []netip.Addr, spare int) {
	p.inPool(func(al *allocator.Allocator, n int) {
		var generated []netip.Addr
		for _, a := range slices.SortedFunc(maps.Keys(p.snapshot().Grants), netip.Addr.Compare) {
			switch {
			case !p.Owns(a) || p.neededLocked(al, a):
			case al.Available(a):
				free = append(free, a)
			case al.BoundToGeneratedName(a):
				generated = append(generated, a)
			default:
				bound = append(bound, a)
			}
		}
		newestFirst := func(x, y netip.Addr) int { return al.At(y).Released.Compare(al.At(x).Released) }
		slices.SortStableFunc(bound, newestFirst)
		slices.SortStableFunc(generated, newestFirst)
		bound = append(bound, generated...)
		spare = n
	})
	return free, bound, spare
}

// Freeing notes that a container is about to release an address, which then stays on this host for releaseDelay.
func (p *Pool) Freeing(a netip.Addr) {
	now := p.client.Now()
	p.noteGrant(a, func(g *grant) { g.freed = now })
}

// trimLocked marks surplus unused addresses for release; callLock is held.
func (p *Pool) trimLocked(ctx context.Context) error {
	free, bound, spare := p.unused()
	for _, a := range slices.Concat(free[min(spare, len(free)):], bound[min(spare, len(bound)):]) {
		if freed := cmp.Or(p.snapshot().Grants[a].freed, p.loaded); p.client.Now().Sub(freed) < releaseDelay {
			continue
		}
		if err := p.retireLocked(ctx, a); err != nil {
			return err
		}
	}
	return nil
}

// retireLocked marks an address for release at the server, unless a request has just assigned it; callLock is held.
func (p *Pool) retireLocked(ctx context.Context, a netip.Addr) error {
	p.note(func(st *state) { st.retiring = a }) // from here on, no request gets the address
	defer p.note(func(st *state) { st.retiring = netip.Addr{} })
	var lost []allocator.Binding
	needed := false
	p.inPool(func(al *allocator.Allocator, _ int) {
		needed = p.neededLocked(al, a)
		if !needed {
			lost = al.Unbind(a)
		}
	})
	if needed {
		return nil
	}
	p.snapshot().pool.Forget(ctx, lost)
	return p.saveGrant(ctx, a, func(g *grant) { g.Back = true })
}

// releaseAddressLocked releases an address at the server. If the server refuses, the next comparison finds an orphan;
// callLock is held.
func (p *Pool) releaseAddressLocked(ctx context.Context, a netip.Addr) error {
	_, err := p.callServerLocked(ctx, ipamapi.GiveBack, ipamapi.Request{Address: a})
	if isUnreachable(err) {
		return err
	}
	return cmp.Or(err, p.save(ctx, func(r *state) { delete(r.Grants, a) }))
}
