package leases

import (
	"errors"
	"time"

	"github.com/weftnet/weft/internal/dhcp"
)

// serverGroup identifies the DHCP servers of one IP family on a link.
type serverGroup struct {
	link string
	six  bool
}

// silence records when the DHCP servers of a link did not reply.
type silence struct {
	since, last time.Time // when the first unanswered request was made, and the last one that waited for the full timeout
	renewedAt   time.Time // when leases were last renewed because the servers replied again
}

const (
	// silentTime is how long optional requests skip a server that did not reply. The engine creates the endpoints of a
	// network one after the other, and each would wait as long as the first.
	silentTime = 30 * time.Second
	// shortTimeout is the timeout for a server that recently failed to reply. The engine requests addresses for one
	// container after the other, and at its start it does so before it serves any client.
	shortTimeout = 4 * time.Second
	// renewSoonPause is the minimum time between two rounds of renewals after a server replies again: a server may
	// ignore one client only, or have no address left.
	renewSoonPause = 5 * time.Minute
)

// unansweredLately reports whether the servers of a link failed to reply to a recent request that waited for the full
// timeout.
func (m *Manager) unansweredLately(link string, six bool) bool {
	m.unansweredMu.Lock()
	defer m.unansweredMu.Unlock()
	was := m.unansweredBy[serverGroup{link, six}]
	return !was.since.IsZero() && m.now().Sub(was.last) < silentTime
}

// Silence returns the error of the pool's last request if that request is recent and got no reply.
func (t *Table) Silence() error {
	if t.manager.now().Sub(t.silentAt) >= silentTime {
		return nil
	}
	return t.silence
}

// Silent records that no server replied to a request.
func (t *Table) Silent(err error) { t.silence, t.silentAt = err, t.manager.now() }

// noteAnswer records whether the servers of a link replied to a request; short means that the request had a short
// timeout. Servers that reply again may have lost their leases, so all leases granted before the outage are renewed.
func (m *Manager) noteAnswer(link string, six bool, err error, short bool) {
	now, by := m.now(), serverGroup{link, six}
	m.unansweredMu.Lock()
	was := m.unansweredBy[by]
	then := was.since
	switch {
	case errors.Is(err, dhcp.ErrSilent):
		if then.IsZero() {
			was.since = now
		}
		if !short {
			was.last = now
		}
		then = time.Time{}
	case err == nil || errors.Is(err, dhcp.ErrRefused) || errors.Is(err, dhcp.ErrNoOffer):
		was.since = time.Time{}
		if now.Sub(was.renewedAt) < renewSoonPause {
			then = time.Time{}
		} else if !then.IsZero() {
			was.renewedAt = now
		}
	default: // the error says nothing about the servers
		then = time.Time{}
	}
	m.unansweredBy[by] = was
	m.unansweredMu.Unlock()
	if !then.IsZero() {
		m.renewSoon(link, func(l *Lease) bool {
			return l.Lease.Address.Addr().Is6() == six && l.Lease.Granted.Before(then)
		})
	}
}

// unanswered reports whether the last request to extend a lease got no reply.
func (l *Lease) unanswered() bool {
	return l.LastError != "" && !l.refused
}
