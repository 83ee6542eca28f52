package stock

import (
	"fmt"
	"net/netip"
	"slices"
	"time"
)

// maxKinds limits how many kinds of stopped endpoints (see kind) are remembered beyond those in the Stock's record.
const maxKinds = 1024

// kind is what identifies a restarting container: its options and MAC address. The container may have no name, and may
// get any address.
type kind struct{ options, mac string }

func (u Use) kind(withMAC bool) kind {
	if !withMAC {
		u.MAC = ""
	}
	return kind{fmt.Sprintf("%q", u.Options), u.MAC}
}

// stopped counts the endpoints of a kind that have ended and not started again.
type stopped struct {
	n    int
	last time.Time
}

// ran reports whether the server has accepted the address's last user, or has yet to respond. It is false for a refused
// bind, even one that is due for a retry.
func (g grant) ran() bool { return g.Refused == "" && (g.Bound || g.Due) }

// countEndpoints counts all recorded endpoints as stopped, as they are after a reboot.
func (r record) countEndpoints() map[kind]stopped {
	counts := map[kind]stopped{}
	for _, g := range r.Grants {
		if !g.ran() {
			continue
		}
		// The record does not say whether the user chose the MAC address, so the endpoint counts as both kinds.
		for _, k := range slices.Compact([]kind{g.Use.kind(false), g.Use.kind(true)}) {
			counts[k] = stopped{n: counts[k].n + 1}
		}
	}
	return counts
}

// Freeing notes that a container is about to release an address. Afterwards, the record may have lost its endpoint.
func (s *Stock) Freeing(a netip.Addr) {
	now := s.host.Now()
	s.note(func(st *state) {
		st.editGrant(a, func(g *grant) { g.freed = now })
		if len(st.stopped) > maxKinds+2*len(st.Grants) {
			st.stopped = st.countEndpoints()
		}
		if g := st.Grants[a]; g.ran() && g.Use.Endpoint != "" {
			k := g.Use.kind(g.Use.chosen)
			st.stopped[k] = stopped{st.stopped[k].n + 1, now}
		}
	})
}

// restarts reports whether a new endpoint may belong to a restarting container, and if so counts that container as
// started. Soon after a stop, it is true for any number of matching endpoints, because a new container may start in
// between.
func (st *state) restarts(u Use, now time.Time) bool {
	k := u.kind(u.chosen)
	was := st.stopped[k]
	if was.n == 0 {
		return now.Sub(was.last) < releaseDelay
	}
	st.stopped[k] = stopped{was.n - 1, was.last}
	return true
}
