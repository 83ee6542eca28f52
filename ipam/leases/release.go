package leases

import (
	"context"
	"net/netip"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	releaseTime = time.Second // how long a DHCPv6 release waits for its reply
	// sendTime limits a DHCPv4 release. It waits for no reply, but a busy kernel can take seconds to look up the link.
	sendTime   = 5 * time.Second
	returnTime = 3 * time.Second // the time limit for releasing all leases of a pool
)

// Release ends the use of a lease. It is saved if needed returns true, or if no server has confirmed it: after a
// power cut, the engine releases every address just before it starts the containers again. Otherwise, it is released
// at the server, or declined after a conflict, and deleted.
func (t *Table) Release(ctx context.Context, l *Lease, needed func() bool) {
	t.release(ctx, l, needed, false)
}

// ReleaseGenerated is like [Table.Release], but releases the lease at the server even if it is saved. The container is
// probably gone. If it is not, as at a reboot, it can still start while no server replies.
func (t *Table) ReleaseGenerated(ctx context.Context, l *Lease, needed func() bool) {
	t.release(ctx, l, needed, true)
}

func (t *Table) release(ctx context.Context, l *Lease, needed func() bool, generatedName bool) {
	t.StopExtending(l)
	if l.Pending() {
		t.dropPending(ctx, l)
		return
	}
	t.Lock()
	isNeeded := needed()
	now := t.manager.now()
	// A container that has started with an expired lease can do so again, also after a restart of the plugin.
	heldAtShutdown := l.unconfirmed || l.Loaded && !now.Before(l.Expires())
	save := isNeeded && l.usable(now) || heldAtShutdown && l.granted()
	send := !l.Void && (l.Conflict || generatedName || !isNeeded && !save)
	due := !isNeeded || generatedName && l.unconfirmed // without a confirmation, the server may not be there to hear the release
	client, clientHasGrant := l.Identity, l.granted() && l.Lease.Renew != unconfirmedRenew
	t.Unlock()
	a := l.Lease.Address.Addr()
	if clientHasGrant { // a stored lease may have no record of the identity to which it was granted
		t.manager.RecordGrant(ctx, a, client)
	}
	if send {
		t.end(ctx, l)
	}
	if !save {
		t.deleteRecord(ctx, a)
	}
	t.Lock()
	delete(t.leases, a)
	if save {
		t.saved[a] = savedLease{
			Record: l.Record, releaseDue: due, explicit: l.Explicit, released: send, heldAtShutdown: heldAtShutdown, since: now,
		}
	}
	if !l.Asking {
		t.MarkInactive(l.Key) // free the client's key, although an old lease of that client may be left on disk
	}
	t.Unlock()
	if save {
		t.pruneSaved(ctx)
	}
}

// deleteRecord deletes the record of a lease. If that fails, the next start finds a lease without a container.
func (t *Table) deleteRecord(ctx context.Context, a netip.Addr) {
	err := t.Delete(ctx, a)
	if err != nil {
		t.manager.log.WithField("pool", t.subnet.String()).WithError(err).Debug("deleting the record of a lease failed")
	}
}

// StopExtending cancels the extension of a lease and waits for it to end: a server would treat a request that arrives
// after the release as one for a new lease.
func (t *Table) StopExtending(l *Lease) {
	t.Lock()
	stop, done := l.stop, l.extending
	t.Unlock()
	if done != nil {
		stop()
		<-done
	}
}

// end tells the server that a lease is not needed. If the message is lost, the lease expires.
func (t *Table) end(ctx context.Context, l *Lease) { t.manager.end(ctx, t.link, l) }

// end is like [Table.end]. If the client has changed, the server may know either of its identities.
func (m *Manager) end(ctx context.Context, link string, l *Lease) (failed bool) {
	failed = m.sendEnd(ctx, link, l)
	if former, changed := m.formerIdentity(l.Record, l.Identity); changed {
		failed = m.sendEnd(ctx, link, &Lease{Record: former}) || failed
	}
	return failed
}

// sendEnd sends one release, or a decline after a conflict. It logs the reason of a failure.
func (m *Manager) sendEnd(ctx context.Context, link string, l *Lease) (failed bool) {
	limit := releaseTime
	if l.Lease.Address.Addr().Is4() {
		limit = sendTime
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), limit)
	defer cancel()
	send := m.Release
	if l.Conflict {
		send = m.Decline
	}
	err := send(ctx, link, l.Identity, l.Lease)
	if err != nil {
		m.log.WithField("pool", l.Lease.Address.Masked().String()).WithError(err).Infof("releasing %s at the DHCP server failed", l.Lease.Address.Addr())
	}
	return err != nil
}

// Drop releases all leases of a pool that is deleted, as far as time allows, and deletes their
// records.
func (t *Table) Drop(ctx context.Context) error {
	t.Lock()
	left := t.All()
	t.Unlock()
	for _, l := range left {
		t.StopExtending(l)
	}
	left = append(left, t.takeSaved(isReleaseDue)...)
	t.Lock()
	for _, l := range left {
		l.Identity.Gone = true
	}
	t.Unlock()
	t.endAll(ctx, left)
	return t.manager.disk.DeletePrefix(ctx, t.key)
}

// endAll releases leases at their servers, as far as time allows.
func (t *Table) endAll(ctx context.Context, left []*Lease) {
	end := time.Now().Add(returnTime)
	g := errgroup.Group{}
	g.SetLimit(extendAtOnce)
	for _, l := range left {
		g.Go(func() error {
			if time.Now().Before(end) {
				t.end(ctx, l)
			}
			return nil
		})
	}
	_ = g.Wait()
}
