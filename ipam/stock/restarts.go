package stock

import (
	"fmt"
	"net/netip"
	"time"
)

// maxKinds is how many kinds of endpoints may gather beyond those on record.
const maxKinds = 1024

// kind is all that tells a restarting container from others: it may have no name, and get any address.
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

// ran reports whether the server has accepted the last user, or has yet to answer. A refused bind may be due again.
func (g grant) ran() bool { return g.Refused == "" && (g.Bound || g.Due) }

// stops returns s.stopped. At first, all endpoints on record count, as after a reboot. writing is held.
func (s *Stock) stops() map[kind]stopped {
	if grants := s.record().Grants; s.stopped == nil || len(s.stopped) > maxKinds+2*len(grants) {
		s.stopped = map[kind]stopped{}
		for _, g := range grants {
			if derived, chosen := g.Use.kind(false), g.Use.kind(true); g.ran() { // the record does not say which
				s.stopped[derived], s.stopped[chosen] = stopped{n: s.stopped[derived].n + 1}, stopped{n: s.stopped[chosen].n + 1}
			}
		}
	}
	return s.stopped
}

// Freeing notes that a container is about to release an address. Afterwards, the record may have lost its endpoint.
func (s *Stock) Freeing(a netip.Addr) {
	s.freed.Store(a, s.host.Now())
	s.writing.Lock()
	defer s.writing.Unlock()
	if g, all := s.record().Grants[a], s.stops(); g.ran() && g.Use.Endpoint != "" {
		k := g.Use.kind(g.Use.chosen)
		all[k] = stopped{all[k].n + 1, s.host.Now()}
	}
}

// restarts reports whether a new endpoint may be that of a restarting container, and counts it as that. Soon after a
// stop, any number may: a new container may get in between. Before a call has ended, all may: a swap of addresses may
// have overwritten their records. writing is held.
func (s *Stock) restarts(u Use) bool {
	all, k := s.stops(), u.kind(u.chosen)
	was := all[k]
	all[k] = stopped{max(was.n-1, 0), was.last}
	return was.n > 0 || s.host.Now().Sub(was.last) < restTime || !s.tried.Load()
}
