package leases

import (
	"context"
	"time"
)

// CheckResume ages leases by the time for which the machine was suspended. It renews the leases of a link that lost and
// regained its carrier: the link may be in another LAN now, or the server may have restarted with the switch. Only one
// call may run at a time.
func (m *Manager) CheckResume(ctx context.Context) {
	m.CountSuspend()
	before := m.carrierChanges
	m.carrierChanges = make(map[string]uint32, len(before))
	for _, t := range m.tables() {
		n, up := m.Carrier(ctx, t.link)
		if !up { // keep the old carrier count, so that the change is noticed once the link is up
			n = before[t.link]
		}
		m.carrierChanges[t.link] = n
		if old, known := before[t.link]; known && n != old {
			t.renewSoon(m.now(), func(*Lease) bool { return true })
		}
	}
}

// renewSoon makes leases of a pool due now, extendAtOnce of them per second.
func (t *Table) renewSoon(now time.Time, which func(*Lease) bool) {
	t.Lock()
	defer t.Unlock()
	n := 0
	for _, l := range t.leases {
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
func (m *Manager) renewSoon(link string, which func(*Lease) bool) {
	for _, t := range m.tables() {
		if m.SameLink(t.link, link) {
			t.renewSoon(m.now(), which)
		}
	}
	m.Wake()
}
