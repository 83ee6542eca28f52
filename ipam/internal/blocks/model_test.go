package blocks

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"os"
	"slices"
	"testing"

	"go4.org/netipx"

	"github.com/weftnet/weft/internal/testutil/tiertest"
)

// site models how package ipam uses a Map on one host. It assigns only addresses that it owns in both the newest and
// the written map, and sends other hosts only the written map.
type site struct {
	id         string
	now, disk  Map
	used       map[netip.Addr]bool
	compared   bool
	group      int // hosts of one group reach each other
	backup     *Map
	fromBackup bool
}

func (s *site) own(a netip.Addr) bool { return s.now.Owner(a) == s.id && s.disk.Owner(a) == s.id }

// boot simulates a reboot, which ends the process and its containers.
func (s *site) boot() { s.now, s.used, s.compared = s.disk, map[netip.Addr]bool{}, false }

type world struct {
	tb    testing.TB
	rand  *rand.Rand
	sites []*site
	trace []string
}

func (w *world) failf(format string, args ...any) {
	w.tb.Helper()
	w.tb.Fatalf("%s\nafter %v", fmt.Sprintf(format, args...), w.trace[max(0, len(w.trace)-40):])
}

// learn merges another host's map, and reports whether the result was written.
func (w *world) learn(s *site, m Map) bool {
	next, err := s.now.Merge(m)
	if err != nil {
		w.failf("host %s does not understand another one: %v", s.id, err)
	}
	s.now = next
	if w.rand.IntN(50) == 0 {
		s.boot() // simulate a crash before the map is written
		return false
	}
	s.disk = s.now
	return true
}

// compare merges the maps of the reachable hosts, once per boot, and reports whether the host may then assign and
// transfer addresses.
func (w *world) compare(s *site) bool {
	if s.compared {
		return true
	}
	there := 0
	for _, o := range w.sites {
		if o != s && o.group == s.group {
			there++
		}
	}
	// A host that was restored from a backup needs all other hosts: an unreachable one may be the only one that knows
	// of a transfer.
	if there == 0 || s.fromBackup && there < len(w.sites)-1 {
		return false
	}
	for _, o := range w.sites {
		if o != s && o.group == s.group && !w.learn(s, o.disk) {
			return false
		}
	}
	s.compared, s.fromBackup = true, false
	return true
}

// give simulates a whole request for addresses. Either host may crash at any point.
func (w *world) give(to, from *site) {
	if to.group != from.group || !w.compare(from) {
		return
	}
	known := to.disk
	w.learn(from, known)
	if from.compared && slices.Equal(from.now.Of(to.id), known.Of(to.id)) { // if the maps differ, an earlier response was lost
		var used []netip.Addr
		for a := range from.used {
			used = append(used, a)
		}
		all := netipx.RangeOfPrefix(from.now.Subnet)
		r, ok := from.now.Spare(from.id, all, used, 1+w.rand.Uint64N(8))
		if w.rand.IntN(4) == 0 {
			a := from.now.Subnet.Addr().Next()
			for range w.rand.IntN(60) {
				a = a.Next()
			}
			r, ok = netipx.IPRangeFrom(a, a), !from.used[a] && from.now.Owner(a) == from.id
		}
		if ok {
			next, err := from.now.Give(from.id, to.id, to.id, r)
			if err != nil {
				w.failf("host %s cannot give %s: %v", from.id, r, err)
			}
			from.now = next
			switch w.rand.IntN(20) {
			case 0:
				from.boot()
				return
			case 1:
				return // the write failed, but may still be applied later
			}
			from.disk = from.now
		}
	}
	if w.rand.IntN(10) > 0 {
		w.learn(to, from.disk)
	}
}

func (w *world) step() {
	s, o := w.sites[w.rand.IntN(len(w.sites))], w.sites[w.rand.IntN(len(w.sites))]
	what := w.rand.IntN(100)
	w.trace = append(w.trace, fmt.Sprint(what, s.id, o.id))
	switch {
	case what < 45:
		if !w.compare(s) {
			return
		}
		for _, r := range s.now.Of(s.id) {
			for a := r.From(); !r.To().Less(a); a = a.Next() {
				if !s.used[a] && s.own(a) {
					s.used[a] = true
					return
				}
			}
		}
	case what < 65:
		for a := range s.used {
			delete(s.used, a)
			break
		}
	case what < 85 && s != o:
		w.give(s, o)
	case what < 88 && w.compare(s):
		s.now = s.now.Return(s.id, func(a netip.Addr) bool { return s.used[a] })
		s.disk = s.now
	case what < 92:
		s.group = w.rand.IntN(2)
	case what < 94:
		s.boot()
	case what < 96:
		m := s.disk
		s.backup = &m
	case what < 97 && s.backup != nil:
		s.disk, s.fromBackup = *s.backup, true
		s.boot()
	case what < 98:
		for _, s := range w.sites {
			s.group = 0
		}
	}
}

// check fails if two hosts have assigned one address, or one has an address that it does not own.
func (w *world) check() {
	users := map[netip.Addr]string{}
	for _, s := range w.sites {
		for a := range s.used {
			if other := users[a]; other != "" {
				w.failf("%s and %s have %s", other, s.id, a)
			}
			users[a] = s.id
			if !s.own(a) {
				w.failf("%s uses %s, which belongs to %s", s.id, a, s.now.Owner(a))
			}
		}
	}
}

// No two hosts assign the same address, despite crashes, partitions and restores from backups.
func TestNoAddressIsAssignedTwiceUnderRandomFailures(t *testing.T) {
	t.Parallel()
	worlds := tiertest.Size(t, 50, 8)
	if os.Getenv("WEFT_SOAK") != "" {
		worlds = 500
	}
	for seed := range worlds {
		w := &world{tb: t, rand: rand.New(rand.NewPCG(1, uint64(seed)))} //nolint:gosec // a test that can be repeated
		first := New("origin", netip.MustParsePrefix("10.0.0.0/26"), nil, "a", "a")
		for n := range 5 {
			w.sites = append(w.sites, &site{id: string(rune('a' + n)), now: first, disk: first, used: map[netip.Addr]bool{}, compared: true})
		}
		for range 2000 {
			w.step()
			w.check()
		}
		w.end()
	}
}

// end fails if the hosts do not agree once they can reach each other.
func (w *world) end() {
	for range 2 {
		for _, s := range w.sites {
			for _, o := range w.sites {
				if next, err := s.now.Merge(o.now); err != nil {
					w.failf("%s after %s: %v", s.id, o.id, err)
				} else {
					s.now = next
				}
			}
		}
	}
	want, _ := json.Marshal(w.sites[0].now.Blocks)
	for _, s := range w.sites {
		if got, _ := json.Marshal(s.now.Blocks); string(got) != string(want) {
			w.failf("%s has %s\n%s has %s", w.sites[0].id, want, s.id, got)
		}
	}
}
