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
func (s *Pool) Changed() { supervise.Wake(s.client.Wake) }

// Run syncs the prefetch pools with their servers until ctx ends. Each has its own goroutine, so that a server that
// hangs delays no other.
func (h *Client) Run(ctx context.Context) error {
	var running sync.WaitGroup
	defer running.Wait()
	workers := map[*Pool]chan struct{}{}
	for ctx.Err() == nil {
		var again <-chan time.Time
		for _, s := range h.all() {
			again = time.After(h.SyncInterval)
			if workers[s] == nil {
				wake := make(chan struct{}, 1)
				workers[s] = wake
				running.Go(func() { s.syncOnWake(ctx, wake) })
			}
		}
		for s, wake := range workers {
			supervise.Wake(wake)
			if s.snapshot().phase == deleted {
				close(wake)
				delete(workers, s)
			}
		}
		select {
		case <-h.Wake:
		case <-again:
		case <-ctx.Done():
		}
	}
	return nil
}

// syncOnWake runs a sync round for each signal, until the channel is closed or ctx ends.
func (s *Pool) syncOnWake(ctx context.Context, wake <-chan struct{}) {
	for {
		select {
		case _, open := <-wake:
			if !open {
				return
			}
			s.syncRound(ctx)
		case <-ctx.Done():
			return
		}
	}
}

// Sync syncs all prefetch pools once, as a round of Run does, and waits for the result.
func (h *Client) Sync(ctx context.Context) {
	for _, s := range h.all() {
		s.syncRound(ctx)
	}
}

// syncRound makes the calls to the server that are due. Requests for containers can run between any two calls.
func (s *Pool) syncRound(ctx context.Context) {
	err := s.repeat(ctx, s.stepLocked)
	if err != nil {
		_ = s.repeat(ctx, s.pushChangeLocked) // a failing list or allocation must not delay binds; only the first error is reported
	}
	if s.snapshot().hasPool() && !isUnreachable(err) {
		yieldErr := s.with(ctx, s.callLock, func() error { return s.yieldSparesLocked(ctx) })
		err = cmp.Or(err, yieldErr)
	}
	if s.snapshot().phase != serving {
		err = s.with(ctx, s.joining, func() error { return s.releaseLocked(ctx) })
	}
	err = cmp.Or(err, s.label(ctx))
	previous := s.snapshot().syncErr
	s.note(func(st *state) { st.syncErr = err })
	if err != nil && previous == nil && ctx.Err() == nil {
		s.client.Log.WithField("pool", s.snapshot().Subnet.String()).WithError(err).Warn("updating the address server failed; trying again")
	}
}

// repeat calls step, with callLock held, until it fails or has nothing left to do.
func (s *Pool) repeat(ctx context.Context, step func(context.Context) error) (err error) {
	for labels := true; err == nil && s.snapshot().hasPool(); {
		labels = labels && s.label(ctx) == nil // a container may run without labels; syncRound reports a failure
		err = s.with(ctx, s.callLock, func() error { return step(ctx) })
	}
	if errors.Is(err, errIdle) {
		return nil
	}
	return err
}

// stepLocked makes the most urgent call to the server; callLock is held.
func (s *Pool) stepLocked(ctx context.Context) error {
	st := s.snapshot()
	if st.Taking != nil {
		return s.allocateLocked(ctx, netip.Addr{})
	}
	if age := s.client.Now().Sub(st.compared); age >= compareEvery || age >= 2*SyncInterval && st.watched {
		if err := s.compareLocked(ctx); err != nil {
			return err
		}
		return s.trimLocked(ctx)
	}
	pushErr := s.pushChangeLocked(ctx)
	if pushErr == nil || !s.lacksSpare() {
		return pushErr
	}
	return s.addSpareLocked(ctx)
}

func (s *Pool) lacksSpare() bool {
	free, _, spare := s.unused()
	return len(free) < spare
}

// addSpareLocked allocates a spare address. After a refusal, it fails until the next comparison; callLock is held.
func (s *Pool) addSpareLocked(ctx context.Context) error {
	if full := s.snapshot().full; full != nil {
		return full
	}
	err := s.allocateLocked(ctx, netip.Addr{})
	if s.snapshot().Taking == nil {
		s.note(func(st *state) { st.full = err })
	}
	return err
}

// pushChangeLocked sends one change of an address to the server. An address whose last call failed comes last; callLock
// is held.
func (s *Pool) pushChangeLocked(ctx context.Context) error {
	r := s.snapshot()
	failedLast := func(a, b netip.Addr) int { return cmp.Or(r.Grants[a].failed.Compare(r.Grants[b].failed), a.Compare(b)) }
	for _, a := range slices.SortedFunc(maps.Keys(r.Grants), failedLast) {
		switch g, taken := r.Grants[a], s.Taken(a); {
		case g.Back && !taken:
			s.noteGrant(a, func(g *grant) { g.failed = time.Now() }) // mark the address as failed until the release succeeds
			return s.releaseAddressLocked(ctx, a)
		case g.Use.Endpoint != "" && !taken:
			return s.saveGrant(ctx, a, func(now *grant) {
				if now.Use.Endpoint == g.Use.Endpoint {
					now.Use.Endpoint, now.Use.Name, now.Due = "", "", true
				}
			})
		case g.Due && r.owns(a):
			s.noteGrant(a, func(g *grant) { g.failed = time.Time{} })
			if err := s.bindLocked(ctx, a); err != nil && s.snapshot().Grants[a].Due {
				s.noteGrant(a, func(g *grant) { g.failed = time.Now() })
				return fmt.Errorf("address %s: %w", a, err)
			}
			return nil // a refusal is not retried; the status shows it
		}
	}
	return errIdle
}

// neededLocked reports whether an address must stay on this host. The pool's lock is held.
func (s *Pool) neededLocked(b *allocator.Allocator, a netip.Addr) bool {
	return b.Taken(a) || b.ReservedFor(a) != "" || s.IsStatic(b, a)
}

// unused returns the addresses that need not stay on this host: the free ones in ascending order, and
// those that are bound to a name, the last released first and those of generated names last. spare is how many of each
// the Stock should have.
func (s *Pool) unused() (free, bound []netip.Addr, spare int) {
	s.inPool(func(b *allocator.Allocator, n int) {
		var generated []netip.Addr
		for _, a := range slices.SortedFunc(maps.Keys(s.snapshot().Grants), netip.Addr.Compare) {
			switch {
			case !s.Owns(a) || s.neededLocked(b, a):
			case b.Available(a):
				free = append(free, a)
			case b.BoundToGeneratedName(a):
				generated = append(generated, a)
			default:
				bound = append(bound, a)
			}
		}
		newestFirst := func(x, y netip.Addr) int { return b.At(y).Released.Compare(b.At(x).Released) }
		slices.SortStableFunc(bound, newestFirst)
		slices.SortStableFunc(generated, newestFirst)
		bound = append(bound, generated...)
		spare = n
	})
	return free, bound, spare
}

// Freeing notes that a container is about to release an address, which then stays on this host for releaseDelay.
func (s *Pool) Freeing(a netip.Addr) {
	now := s.client.Now()
	s.noteGrant(a, func(g *grant) { g.freed = now })
}

// trimLocked marks surplus unused addresses for release; callLock is held.
func (s *Pool) trimLocked(ctx context.Context) error {
	free, bound, spare := s.unused()
	for _, a := range slices.Concat(free[min(spare, len(free)):], bound[min(spare, len(bound)):]) {
		if freed := cmp.Or(s.snapshot().Grants[a].freed, s.loaded); s.client.Now().Sub(freed) < releaseDelay {
			continue
		}
		if err := s.retireLocked(ctx, a); err != nil {
			return err
		}
	}
	return nil
}

// retireLocked marks an address for release at the server, unless a request has just assigned it; callLock is held.
func (s *Pool) retireLocked(ctx context.Context, a netip.Addr) error {
	s.note(func(st *state) { st.retiring = a }) // from here on, no request gets the address
	defer s.note(func(st *state) { st.retiring = netip.Addr{} })
	var lost []allocator.Binding
	needed := false
	s.inPool(func(b *allocator.Allocator, _ int) {
		needed = s.neededLocked(b, a)
		if !needed {
			lost = b.Unbind(a)
		}
	})
	if needed {
		return nil
	}
	s.snapshot().pool.Forget(ctx, lost)
	return s.saveGrant(ctx, a, func(g *grant) { g.Back = true })
}

// releaseAddressLocked releases an address at the server. If the server refuses, the next comparison finds an orphan;
// callLock is held.
func (s *Pool) releaseAddressLocked(ctx context.Context, a netip.Addr) error {
	_, err := s.callServerLocked(ctx, ipamapi.GiveBack, ipamapi.Request{Address: a})
	if isUnreachable(err) {
		return err
	}
	return cmp.Or(err, s.save(ctx, func(r *state) { delete(r.Grants, a) }))
}
