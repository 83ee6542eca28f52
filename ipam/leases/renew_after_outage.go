package leases

import "time"

// CheckResume ages leases by the time for which the machine was suspended. It renews the leases of a link that lost and
// regained its carrier: the link may be in another LAN now, or the server may have restarted with the switch. Only one
// call may run at a time.
func (h *Manager) CheckResume() {
	h.CountSuspend()
	before := h.carrierChanges
	h.carrierChanges = make(map[string]uint32, len(before))
	for _, b := range h.books() {
		n, up := h.Carrier(b.link)
		if !up { // keep the old carrier count, so that the change is noticed once the link is up
			n = before[b.link]
		}
		h.carrierChanges[b.link] = n
		if old, known := before[b.link]; known && n != old {
			b.renewSoon(h.now(), func(*Lease) bool { return true })
		}
	}
}

// renewSoon makes leases of a pool due now, extendAtOnce of them per second.
func (b *Table) renewSoon(now time.Time, which func(*Lease) bool) {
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
func (h *Manager) renewSoon(link string, which func(*Lease) bool) {
	for _, b := range h.books() {
		if h.SameLink(b.link, link) {
			b.renewSoon(h.now(), which)
		}
	}
	h.Wake()
}
