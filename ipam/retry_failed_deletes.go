package ipam

import (
	"context"
	"net/netip"
	"sync"
	"time"

	"github.com/weftnet/weft/internal/loops"
	"github.com/weftnet/weft/ipam/book"
	"github.com/weftnet/weft/ipam/space"
)

// cleanup is something to delete whose deletion has failed or is uncertain.
type cleanup struct {
	pool *pool
	addr netip.Addr // zero: the whole pool
	busy *busy      // of the address
	// restore means the opposite: the record has to exist and was deleted.
	restore bool
	names   []book.Binding // instead: bindings that have ended
}

const (
	retryEvery     = time.Second
	cleanupTimeout = 10 * time.Second
)

// place is the backend that has to answer before a pool is created or dropped, or something in it is cleaned up.
// Waiting for one place does not block the others.
type place int

const (
	atDisk place = iota
	atCluster
	atServer // a DHCP server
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

// cleanupQueue is the cleanup list of one place.
type cleanupQueue struct {
	wake chan struct{} // holds a token when there may be something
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

// queueCleanup adds a cleanup to the list of its place. It may be called with a pool's lock held.
func (i *IPAM) queueCleanup(c cleanup) {
	q := &i.cleanups[placeOf(c.pool.Pool)]
	q.mu.Lock()
	q.list = append(q.list, c)
	q.mu.Unlock()
	loops.Wake(q.wake)
}

// clean processes the cleanup list of a place.
func (i *IPAM) clean(at place) func(context.Context) error {
	return func(ctx context.Context) error {
		for {
			select {
			case <-i.cleanups[at].wake:
			case <-ctx.Done():
				return nil
			}
			for i.settle(ctx, at) > 0 {
				if !loops.Sleep(ctx, retryEvery) {
					return nil
				}
			}
		}
	}
}

// settle tries everything on a list once and returns the number of items left.
func (i *IPAM) settle(ctx context.Context, at place) int {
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
			err = i.removeReleased(ctx, c.pool)
		}
		if err != nil {
			i.queueCleanup(c)
		}
		return err
	}
	p := c.pool
	p.mu.Lock()
	if p.closed || p.busy[c.addr] != c.busy {
		p.mu.Unlock()
		return nil // gone with its pool, or assigned again
	}
	b := &busy{done: make(chan struct{}), deferred: c.busy.deferred}
	p.busy[c.addr] = b
	p.mu.Unlock()
	return i.free(ctx, p, c.addr, b)
}
