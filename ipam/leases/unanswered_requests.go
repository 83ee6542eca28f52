package leases

import (
	"errors"
	"strings"
	"time"

	"github.com/weftnet/weft/internal/dhcp"
)

// served identifies the DHCP servers of one IP family on a link.
type served struct {
	link string
	six  bool
}

// silence records when such servers did not answer.
type silence struct {
	since, last time.Time // the first request without an answer, and the last one that waited in full
	renewedAt   time.Time // when leases were renewed because the silence had ended
}

const (
	// silentTime is how long optional requests skip a server that did not answer. The engine
	// creates the endpoints of a network one after the other, and each would wait as long as
	// the first.
	silentTime = 30 * time.Second
	// shortTimeout is the wait for a server that did not answer just now. The engine asks for
	// one container after the other, and when it starts, it does so before it serves anybody.
	shortTimeout = 4 * time.Second
	// renewSoonPause is the least time between two renewals of other leases because a silence ended: a server may
	// ignore one client only, or have no address left.
	renewSoonPause = 5 * time.Minute
)

// unansweredLately reports whether the servers of a link failed to answer a recent request that waited
// in full.
func (h *Host) unansweredLately(link string, six bool) bool {
	h.unansweredMu.Lock()
	defer h.unansweredMu.Unlock()
	was := h.unansweredBy[served{link, six}]
	return !was.since.IsZero() && h.now().Sub(was.last) < silentTime
}

// Silence returns the error of the last request of the pool if no server answered it just now.
func (b *Book) Silence() error {
	if b.host.now().Sub(b.silentAt) >= silentTime {
		return nil
	}
	return b.silence
}

// Silent notes that no server answered a request.
func (b *Book) Silent(err error) { b.silence, b.silentAt = err, b.host.now() }

// noteAnswer notes whether the servers of a link answered a request; short means that it waited less
// than usual. Servers that answer again may have lost their leases, so all leases granted before
// the silence are renewed.
func (h *Host) noteAnswer(link string, six bool, err error, short bool) {
	now, by := h.now(), served{link, six}
	h.unansweredMu.Lock()
	was := h.unansweredBy[by]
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
	h.unansweredBy[by] = was
	h.unansweredMu.Unlock()
	if !then.IsZero() {
		h.renewSoon(link, func(l *Lease) bool {
			return l.Lease.Address.Addr().Is6() == six && l.Lease.Granted.Before(then)
		})
	}
}

// unanswered reports whether the last request to extend a lease got no answer.
func (l *Lease) unanswered() bool {
	return l.Trouble != "" && !strings.HasPrefix(l.Trouble, refused)
}
