package leases

import "time"

// snapshot holds the observations of the last [Host.CheckResume].
type snapshot struct {
	slept   time.Duration
	carrier map[string]uint32 // the number of carrier changes of each link; nil before the first check
}

// CheckResume ages leases by the time for which the machine was suspended. It renews the leases of a link that lost and
// regained its carrier: the link may be in another LAN now, or the server may have restarted with the switch. Only one
// call may run at a time.
func (h *Host) CheckResume() {
	now, total, before := h.now(), h.Asleep(), h.last
	slept := total - before.slept
	h.last = snapshot{total, make(map[string]uint32, len(before.carrier))}
	for _, b := range h.books() {
		if slept >= time.Second && before.carrier != nil {
			b.ageBy(now, slept)
		}
		n, up := h.Carrier(b.link)
		if !up { // keep the old carrier count, so that the change is noticed once the link is up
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
		if h.SameLink(b.link, link) {
			b.renewSoon(h.now(), which)
		}
	}
	h.Wake()
}
