package leases

import (
	"context"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	releaseTime = time.Second
	returnTime  = 3 * time.Second // for all leases of a pool
)

// Release deletes a lease. It releases the lease at the server unless needed returns true, and declines it after a
// conflict.
func (b *Book) Release(ctx context.Context, l *Lease, needed func() bool) {
	b.StopExtending(l)
	b.Lock()
	send := !l.Void && (l.Conflict || !needed())
	b.Unlock()
	a := l.Lease.Address.Addr()
	if send {
		b.end(ctx, l)
	}
	if err := b.Delete(ctx, a); err != nil {
		b.host.log.WithField("pool", b.subnet.String()).WithError(err).Debug("deleting the record of a lease failed; the next start repeats it")
	}
	b.Lock()
	defer b.Unlock()
	delete(b.leases, a)
	if !l.Asking {
		b.Unuse(l.Key) // an old lease of the same client may be left on disk
	}
}

// StopExtending cancels the extension of a lease and waits for its end: a server would take a
// request that arrives after the release for a new one.
func (b *Book) StopExtending(l *Lease) {
	b.Lock()
	stop, done := l.stop, l.extending
	b.Unlock()
	if done != nil {
		stop()
		<-done
	}
}

// end tells the server that a lease is not needed. If the message is lost, the lease expires.
func (b *Book) end(ctx context.Context, l *Lease) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), releaseTime)
	defer cancel()
	send := b.host.Release
	if l.Conflict {
		send = b.host.Decline
	}
	if err := send(ctx, b.link, l.Station, l.Lease); err != nil {
		b.host.log.WithField("pool", b.subnet.String()).WithError(err).Infof("releasing %s at the DHCP server failed", l.Lease.Address.Addr())
	}
}

// Drop releases all leases of a pool that is deleted, as far as time allows, and deletes their
// records.
func (b *Book) Drop(ctx context.Context) error {
	b.Lock()
	left := b.All()
	b.Unlock()
	for _, l := range left {
		b.StopExtending(l)
	}
	end := time.Now().Add(returnTime)
	g := errgroup.Group{}
	g.SetLimit(extendAtOnce)
	for _, l := range left {
		g.Go(func() error {
			if time.Now().Before(end) {
				b.end(ctx, l)
			}
			return nil
		})
	}
	_ = g.Wait()
	return b.host.disk.DeletePrefix(ctx, b.key)
}
