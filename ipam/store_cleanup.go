package ipam

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"github.com/weftnet/weft/internal/supervise"
	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/space"
)

// cleanup is a queued deletion of an address or a pool, whose first attempt has failed or has an unknown outcome.
type cleanup struct {
	pool *pool
	addr netip.Addr // the address to free; if zero, the whole pool is released
	busy *busy      // the entry that marks addr as being written
	// restore turns the cleanup into a repair: the record was deleted in etcd and has to be written again.
	restore bool
	names   []allocator.Binding // ended name bindings; if set, the cleanup deletes only these
}

const (
	retryEvery     = time.Second
	cleanupTimeout = 10 * time.Second
)

// place is the backend that has to respond before a pool is created or dropped, or something in it is cleaned up.
// Waiting for one backend does not block the others.
type place int

const (
	atDisk place = iota
	atCluster
	atServer // the backend is a DHCP server
	places
)

func placeOf(k space.Pool) place {
	switch {
	case k.Shared(), k.Divided():
		return atCluster
	case k.DHCP() != "":
		return atServer
	}
	return atDisk
}

// cleanupQueue is the cleanup list of one backend.
type cleanupQueue struct {
	wake chan struct{} // a signal that the cleanup list may be non-empty

	mu   sync.Mutex
	list []cleanup
}

func (q *cleanupQueue) take() []cleanup {
	q.mu.Lock()
	defer q.mu.Unlock()
	list := q.list
	q.list = nil
	return list
}

func (q *cleanupQueue) len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.list)
}

// queueCleanup adds a cleanup to the list of its backend. It may be called with a pool's lock held.
func (i *IPAM) queueCleanup(c cleanup) {
	q := &i.cleanups[placeOf(c.pool.Pool)]
	q.mu.Lock()
	q.list = append(q.list, c)
	q.mu.Unlock()
	supervise.Wake(q.wake)
}

// clean processes the cleanup list of a backend.
func (i *IPAM) clean(at place) func(context.Context) error {
	return func(ctx context.Context) error {
		for {
			select {
			case <-i.cleanups[at].wake:
			case <-ctx.Done():
				return nil
			}
			for i.drainCleanups(ctx, at) > 0 {
				if !supervise.Sleep(ctx, retryEvery) {
					return nil
				}
			}
		}
	}
}

// drainCleanups tries each queued cleanup of a backend once and returns the number of items left.
func (i *IPAM) drainCleanups(ctx context.Context, at place) int {
	for _, c := range i.cleanups[at].take() {
		ctx, cancel := context.WithTimeout(ctx, cleanupTimeout)
		if err := i.runCleanup(ctx, c); err != nil {
			i.log.WithField("pool", c.pool.Prefix.String()).WithError(err).Debug("releasing failed; trying again")
		}
		cancel()
	}
	return i.cleanups[at].len()
}

func (i *IPAM) runCleanup(ctx context.Context, c cleanup) error {
	if c.names != nil {
		i.forgetNames(ctx, c.pool, c.names)
		return nil
	}
	if c.restore {
		err := i.restoreRecord(ctx, c)
		if err != nil {
			i.queueCleanup(c)
		}
		return err
	}
	if !c.addr.IsValid() {
		release, err := i.lockChanges(ctx, placeOf(c.pool.Pool))
		if err == nil {
			defer release()
			err = i.removeReleasedLocked(ctx, c.pool)
		}
		if err != nil {
			i.queueCleanup(c)
		}
		return err
	}
	b := c.pool.beginRetry(c.addr, c.busy)
	if b == nil {
		return nil
	}
	return i.free(ctx, c.pool, c.addr, b)
}

// beginRetry replaces the failed write of an address with a new one. It returns nil if the address was dropped with its
// pool, or has been assigned again.
func (p *pool) beginRetry(a netip.Addr, failed *busy) *busy {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed || p.busy[a] != failed {
		return nil
	}
	b := p.beginWriteLocked(a)
	b.deferred = failed.deferred
	return b
}
