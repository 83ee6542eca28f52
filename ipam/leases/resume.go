package leases

import (
	"errors"
	"strings"
	"time"

	"github.com/weftnet/weft/internal/dhcp"
)

// snapshot holds the observations of the last [Host.CheckResume].
type snapshot struct {
	slept   time.Duration
	carrier map[string]uint32 // by link: how often its carrier came or went; nil the first time
}

// CheckResume ages leases by the time for which the machine slept. It renews the leases of a link
// whose carrier was away: the link may be in another LAN now, or the server may have restarted with
// the switch. Only one call may run at a time.
func (h *Host) CheckResume() {
	now, total, before := h.now(), h.Asleep(), h.last
	slept := total - before.slept
	h.last = snapshot{total, make(map[string]uint32, len(before.carrier))}
	for _, b := range h.books() {
		if slept >= time.Second && before.carrier != nil {
			b.ageBy(now, slept)
		}
		n, up := h.Carrier(b.link)
		if !up { // look again when it is up
			n = before.carrier[b.link]
		}
		h.last.carrier[b.link] = n
		if old, known := before.carrier[b.link]; known && n != old {
			b.renewSoon(now, func(*Lease) bool { return true })
		}
	}
}

// ageBy ages the leases of a pool by the time slept.
func (b *Book) ageBy(now time.Time, slept time.Duration) {
	b.Lock()
	defer b.Unlock()
	for _, l := range b.leases {
		left := l.Next.Sub(now)
		l.Lease.Granted = now.UTC().Add(-now.Sub(l.Lease.Granted) - slept)
		l.Next = now.Add(left - slept)
	}
}

// renewSoon makes leases of a pool due now, extendAtOnce of them per second.
func (b *Book) renewSoon(now time.Time, which func(*Lease) bool) {
	b.Lock()
	defer b.Unlock()
	n := 0
	for _, l := range b.leases {
		if !which(l) {
			continue
		}
		if at := now.Add(time.Duration(n/extendAtOnce) * time.Second); at.Before(l.Next) {
			l.Next = at
		}
		n++
	}
}

// renewSoon makes the matching leases of all pools of a link due.
func (h *Host) renewSoon(link string, which func(*Lease) bool) {
	for _, b := range h.books() {
		if b.link == link {
			b.renewSoon(h.now(), which)
		}
	}
	h.Wake()
}

// unanswered reports whether the last request to extend a lease got no answer.
func (l *Lease) unanswered() bool {
	return l.Trouble != "" && !strings.HasPrefix(l.Trouble, refused)
}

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
