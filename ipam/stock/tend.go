package stock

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
	"github.com/weftnet/weft/internal/loops"
	"github.com/weftnet/weft/ipam/book"
)

const (
	// TendTime is the pause between rounds if nothing changes.
	TendTime     = 5 * time.Second
	compareEvery = time.Minute // and sooner after somebody has read the status
	// restTime passes before a released address is given back: its container may be restarting, and neighbors
	// remember its MAC address.
	restTime = time.Minute
)

var errIdle = errors.New("nothing to do")

// Changed makes Run look at the stocks.
func (s *Stock) Changed() { loops.Wake(s.host.Wake) }

// Run tends the stocks until ctx ends, each by itself, so that a server that hangs delays no other.
func (h *Host) Run(ctx context.Context) error {
	var running sync.WaitGroup
	defer running.Wait()
	for ctx.Err() == nil {
		var again <-chan time.Time
		for _, s := range h.all() {
			if again = time.After(h.TendTime); s.queued.CompareAndSwap(false, true) {
				running.Go(func() {
					s.tending.Lock()
					defer s.tending.Unlock()
					s.queued.Store(false)
					s.tend(ctx)
				})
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

// Tend does one round of Run, and waits for it.
func (h *Host) Tend(ctx context.Context) {
	for _, s := range h.all() {
		s.tend(ctx)
	}
}

// tend makes the calls that are due. Requests get their turn between any two.
func (s *Stock) tend(ctx context.Context) {
	err := s.repeat(ctx, s.step)
	if err != nil {
		_ = s.repeat(ctx, s.tell) // a failing list or take holds up no bind; the first error counts
	}
	if !s.wanted.Load() {
		err = s.with(ctx, s.joining, func() error { return s.release(ctx) })
	}
	err = cmp.Or(err, s.label(ctx))
	if old := s.trouble.Swap(&err); err != nil && (old == nil || *old == nil) && ctx.Err() == nil {
		s.host.Log.WithField("pool", s.record().Subnet.String()).WithError(err).Warn("updating the address server failed; trying again")
	}
}

// repeat takes steps, with asking held, until one fails or none is left.
func (s *Stock) repeat(ctx context.Context, step func(context.Context) error) (err error) {
	for labels := true; err == nil && s.wanted.Load() && s.pool.Load() != nil; {
		labels = labels && s.label(ctx) == nil // a container may run without them; tend reports a failure
		err = s.with(ctx, s.asking, func() error { return step(ctx) })
	}
	if errors.Is(err, errIdle) {
		return nil
	}
	return err
}

// step does the most urgent thing. asking is held.
func (s *Stock) step(ctx context.Context) error {
	if s.record().Taking != nil {
		return s.take(ctx, netip.Addr{})
	}
	if age := s.host.Now().Sub(s.compared); age >= compareEvery || age >= 2*TendTime && s.watched.Swap(false) {
		if err := s.compare(ctx); err != nil {
			return err
		}
		return s.trim(ctx)
	}
	told := s.tell(ctx)
	if free, _, spare := s.unused(); told == nil || len(free) >= spare {
		return told
	} else if s.full != nil {
		return s.full
	}
	err := s.take(ctx, netip.Addr{})
	if s.record().Taking == nil {
		s.full = err
	}
	return err
}

// tell passes one change of an address on to the server. One whose call has failed comes last. asking is held.
func (s *Stock) tell(ctx context.Context) error {
	r := s.record()
	for _, a := range slices.SortedFunc(maps.Keys(r.Grants), func(a, b netip.Addr) int { return cmp.Or(s.failed[a].Compare(s.failed[b]), a.Compare(b)) }) {
		switch g, taken := r.Grants[a], s.Taken(a); {
		case g.Back && !taken:
			s.failed[a] = time.Now() // until it is done
			return s.giveBack(ctx, a)
		case g.Use.Endpoint != "" && !taken:
			return s.update(ctx, a, func(now *grant) {
				if now.Use.Endpoint == g.Use.Endpoint {
					now.Use.Endpoint, now.Use.Name, now.Due = "", "", true
				}
			})
		case g.Due && r.owns(a):
			delete(s.failed, a)
			if err := s.bind(ctx, a); err != nil && s.record().Grants[a].Due {
				s.failed[a] = time.Now()
				return fmt.Errorf("address %s: %w", a, err)
			}
			return nil // the status shows a refusal
		}
	}
	return errIdle
}

// unused returns the addresses that no container has and no name has reserved: the free ones in ascending order, and
// those that are kept for a name, the last released first. spare is how many of each the stock should have.
func (s *Stock) unused() (free, kept []netip.Addr, spare int) {
	s.inPool(func(b *book.Book, n int) {
		for _, a := range slices.SortedFunc(maps.Keys(s.record().Grants), netip.Addr.Compare) {
			switch {
			case !s.Owns(a) || b.Taken(a) || b.ReservedFor(a) != "":
			case b.Available(a):
				free = append(free, a)
			default:
				kept = append(kept, a)
			}
		}
		slices.SortStableFunc(kept, func(x, y netip.Addr) int { return b.At(y).Released.Compare(b.At(x).Released) })
		spare = n
	})
	return free, kept, spare
}

// trim marks the unused addresses that are too many. asking is held.
func (s *Stock) trim(ctx context.Context) error {
	free, kept, spare := s.unused()
	for _, a := range slices.Concat(free[min(spare, len(free)):], kept[min(spare, len(kept)):]) {
		if at, _ := s.freed.LoadOrStore(a, s.loaded); s.host.Now().Sub(at.(time.Time)) < restTime {
			continue
		}
		if err := s.retire(ctx, a); err != nil {
			return err
		}
	}
	return nil
}

// retire marks an address as one to give back, unless a request was quicker. asking is held.
func (s *Stock) retire(ctx context.Context, a netip.Addr) error {
	defer s.going.Store(nil)
	var lost []book.Binding
	s.inPool(func(b *book.Book, _ int) {
		if !b.Taken(a) && b.ReservedFor(a) == "" {
			s.going.Store(&a) // no request gets it while the record is written
			lost = b.Unbind(a)
		}
	})
	if s.going.Load() == nil {
		return nil
	}
	(*s.pool.Load()).Forget(ctx, lost)
	return s.update(ctx, a, func(g *grant) { g.Back = true })
}

// giveBack frees an address. If the server refuses, the next comparison finds an orphan. asking is held.
func (s *Stock) giveBack(ctx context.Context, a netip.Addr) error {
	_, err := s.ask(ctx, ipamapi.GiveBack, ipamapi.Request{Address: a})
	if away(err) {
		return err
	}
	s.freed.Delete(a)
	delete(s.failed, a)
	return cmp.Or(err, s.change(ctx, func(r *record) { delete(r.Grants, a) }))
}
