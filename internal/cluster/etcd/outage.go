package etcd

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/weftnet/weft/internal/store"
)

// A missing lease says that a host is gone only if the host could have got one. So hosts are removed only right after
// a check that the store accepts writes, and not before the others have had time to return from an outage.

const (
	// checkInterval is the time between two checks while the store works and no host is due for removal.
	checkInterval = 15 * time.Second
	// returnTime is how long the store must have worked before a host is removed. A running host needs a few seconds
	// to connect again and to get a lease.
	returnTime = 15 * time.Second
)

// storeHealth is what this host knows about outages of the store.
type storeHealth struct {
	leaseErr error     // why this host has no lease
	writeErr error     // why the last check for writes failed
	since    time.Time // since when the store has worked; zero during an outage, and before the first check
}

// watchStore checks that the store accepts writes, and then removes the hosts whose grace time is over.
func (e *Etcd) watchStore(ctx context.Context) error {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	var passed time.Time // when the last check passed; zero if it failed
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-tick.C:
		}
		if time.Since(passed) < checkInterval && !e.Table.HasOverdueHost() {
			continue
		}
		err := e.Store.CheckWritable(ctx, aliveKeys+e.Table.Self)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		e.noteWriteCheck(err)
		if !e.storeWorks() {
			passed = time.Time{}
			continue
		}
		passed = time.Now()
		if e.othersHadTimeToReturn() {
			e.expire()
		}
	}
}

// noteLease records why this host has no lease, or that it has one if err is nil.
func (e *Etcd) noteLease(err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.health.leaseErr = err
	e.reportHealth()
}

// noteWriteCheck records the result of a check for writes.
func (e *Etcd) noteWriteCheck(err error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.health.writeErr = err
	e.reportHealth()
}

// reportHealth notes the start or the end of an outage, and tells the Table; mu is held.
func (e *Etcd) reportHealth() {
	err := cmp.Or(e.health.writeErr, e.health.leaseErr)
	if err != nil || !e.ready {
		e.health.since = time.Time{}
	} else if e.health.since.IsZero() {
		e.health.since = time.Now()
	}
	var fullAt int64
	if full, ok := errors.AsType[*store.NoSpaceError](err); ok {
		fullAt = full.Revision
	}
	e.Table.Hears(err, fullAt)
}

// storeWorks reports whether this host has read the store, and knows of no outage.
func (e *Etcd) storeWorks() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return !e.health.since.IsZero()
}

// othersHadTimeToReturn reports whether the store has worked for returnTime.
func (e *Etcd) othersHadTimeToReturn() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return !e.health.since.IsZero() && time.Since(e.health.since) >= returnTime
}
