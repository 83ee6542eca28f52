package allocator

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"
)

// model is a simple reference implementation of an Allocator, with one entry for each address.
type model struct {
	order        Order
	rules        Rules
	started, now time.Time
	entries      map[netip.Addr]*entry
	after        netip.Addr // the address that was chosen last
}

type entry struct {
	addr                          netip.Addr
	taken, chosen, doubtful, old  bool
	name                          string    // the name that keeps the address
	heldSince                     time.Time // since when the address is held back; zero if it is not
	forName                       bool      // the address is held back because a name keeps it
	back                          time.Time // when the address was last released
	backAtStart, backed, reserved bool
	key                           string
}

func (p *model) entry(a netip.Addr) *entry {
	if p.entries[a] == nil {
		p.entries[a] = &entry{addr: a}
	}
	return p.entries[a]
}

// all returns the entries in address order.
func (p *model) all() []*entry {
	return slices.SortedFunc(maps.Values(p.entries), func(a, b *entry) int { return a.addr.Compare(b.addr) })
}

func (p *model) named(name string) *entry {
	for _, l := range p.all() {
		if name != "" && l.name == name {
			return l
		}
	}
	return nil
}

func (l *entry) unbind() { l.name, l.heldSince = "", time.Time{} }

func (p *model) rule(r Rules) {
	p.rules = r
	for _, l := range p.entries {
		l.reserved = false
	}
	for name, a := range r.Reserved {
		if had := p.named(name); had != nil {
			had.unbind()
		}
		p.entry(a).unbind()
		p.entry(a).reserved = true
	}
}

func (p *model) bind(name string, a netip.Addr) {
	l := p.entry(a)
	_, reserved := p.rules.Reserved[name]
	binds := name != "" && !reserved && !l.reserved && p.rules.Keep != 0
	if had := p.named(name); had != nil && had != l && binds {
		had.unbind()
	}
	l.heldSince = time.Time{}
	if l.name != name {
		l.name = ""
	}
	if binds {
		l.name = name
	}
}

func (p *model) release(a netip.Addr, key string) {
	l := p.entry(a)
	if !l.reserved && (l.name != "" || p.rules.Quarantine > 0) {
		l.heldSince, l.forName = p.now, l.name != ""
	}
	if p.order != InTurn {
		l.back, l.key, l.backed, l.backAtStart = p.now, key, true, l.old && p.now.Sub(p.started) < time.Minute
		l.old = false
		for _, o := range p.entries {
			o.backed = o.backed && (p.order == OwnFirst || p.now.Sub(o.back) <= 2*time.Minute)
		}
	}
	l.taken, l.chosen, l.doubtful = false, false, false
}

func (p *model) expire() {
	for _, l := range p.entries {
		age, rest := p.now.Sub(l.heldSince), p.rules.Quarantine
		if rest <= 0 {
			rest = time.Minute
		}
		switch {
		case l.heldSince.IsZero():
		case l.forName && p.rules.Keep >= 0 && age >= p.rules.Keep, !l.forName && age >= rest:
			l.unbind()
		}
	}
}

// next returns the result of a search.
func (p *model) next(s Search) (netip.Addr, bool) {
	free := slices.DeleteFunc(p.all(), func(l *entry) bool {
		return l.taken || l.reserved || !l.heldSince.IsZero() || l.addr.Less(s.First) || s.Last.Less(l.addr) || s.Skip(l.addr)
	})
	if len(free) == 0 {
		return netip.Addr{}, false
	}
	if s.Again {
		if again := p.recent(free); len(again) > 0 {
			return again[0].addr, true
		}
	}
	at := slices.IndexFunc(free, func(l *entry) bool { return p.after.IsValid() && p.after.Less(l.addr) })
	if s.Lowest || p.order == Lowest || !p.after.Next().IsValid() || p.after.Next().Less(s.First) || s.Last.Less(p.after.Next()) {
		at = 0
	}
	return free[max(at, 0)].addr, true
}

// recent returns the entries whose address was released by a container that may be restarting.
func (p *model) recent(of []*entry) []*entry {
	back := slices.DeleteFunc(slices.Clone(of), func(l *entry) bool { return !l.backed })
	if len(back) == 0 || p.order == OwnFirst {
		return back
	}
	last := slices.MaxFunc(back, func(a, b *entry) int { return a.back.Compare(b.back) }).back
	return slices.DeleteFunc(back, func(l *entry) bool {
		starting := l.backAtStart && p.now.Sub(p.started) < 2*time.Minute
		return !starting && (p.now.Sub(last) >= 10*time.Second || last.Sub(l.back) >= 3*time.Second)
	})
}

// oldest returns the held-back address that a search frees first.
func (p *model) oldest(s Search) (netip.Addr, bool) {
	rest := slices.DeleteFunc(p.all(), func(l *entry) bool {
		return l.taken || l.heldSince.IsZero() || l.addr.Less(s.First) || s.Last.Less(l.addr) || s.Skip(l.addr)
	})
	if len(rest) == 0 {
		return netip.Addr{}, false
	}
	number := func(l *entry) int { return len(l.name) / len(Number(l.addr)) } // the result is 1 for a name from Number, else 0: other names are shorter
	l := slices.MinFunc(rest, func(a, b *entry) int { return cmp.Or(number(a)-number(b), a.heldSince.Compare(b.heldSince)) })
	l.unbind()
	return l.addr, true
}

// print formats the model's state of each address.
func (p *model) print() (s string) {
	for _, l := range p.all() {
		s += fmt.Sprintln(l.addr, l.taken, l.old, l.reserved, l.name)
	}
	return s
}

func printAllocator(al *Allocator, p *model) (s string) {
	for _, l := range p.all() {
		s += fmt.Sprintln(l.addr, al.Taken(l.addr), al.Old(l.addr), al.ReservedFor(l.addr) != "", al.At(l.addr).Name)
	}
	return s
}

// This test applies random operations to an Allocator and to the model, and compares every result.
func TestAllocatorMatchesModelUnderRandomOperations(t *testing.T) {
	t.Parallel()
	first := netip.MustParseAddr("10.0.0.1")
	var addrs []netip.Addr
	for a := first; len(addrs) < 6; a = a.Next() {
		addrs = append(addrs, a)
	}
	rapid.Check(t, func(r *rapid.T) {
		start := time.Unix(1_800_000_000, 0)
		order := rapid.SampledFrom([]Order{Lowest, InTurn, OwnFirst}).Draw(r, "order")
		al, p := New(order, start), &model{order: order, started: start, now: start, entries: map[netip.Addr]*entry{}}
		for _, a := range addrs {
			p.entry(a)
		}
		address, name := rapid.SampledFrom(addrs), rapid.SampledFrom([]string{"", "a", "b", "c", "r"})
		search := func(r *rapid.T) Search {
			skip := address.Draw(r, "skipped")
			s := Search{
				First: addrs[rapid.IntRange(0, 2).Draw(r, "first")],
				Last:  addrs[rapid.IntRange(3, 5).Draw(r, "last")],
				Skip:  func(a netip.Addr) bool { return a == skip },
			}
			s.Lowest, s.Again = rapid.Bool().Draw(r, "lowest"), rapid.Bool().Draw(r, "again")
			return s
		}
		same := func(r *rapid.T, what string, got netip.Addr, ok bool, want netip.Addr, found bool) {
			if ok != found || ok && got != want {
				r.Fatalf("%s: %s %v, want %s %v", what, got, ok, want, found)
			}
		}
		rule := func(r *rapid.T) {
			rules := Rules{
				Quarantine: rapid.SampledFrom([]time.Duration{0, QuarantineRemote, 20 * time.Second}).Draw(r, "quarantine"),
				Keep:       rapid.SampledFrom([]time.Duration{0, -1, 40 * time.Second}).Draw(r, "keep"),
			}
			if rapid.Bool().Draw(r, "reserves") {
				rules.Reserved = map[string]netip.Addr{"r": address.Draw(r, "reserved")}
			}
			al.Rule(rules)
			p.rule(rules)
		}
		tick := func() { p.now = p.now.Add(time.Millisecond) } // give each release its own time
		rule(r)
		r.Repeat(map[string]func(*rapid.T){
			"rule": rule,
			"wait": func(r *rapid.T) {
				p.now = p.now.Add(rapid.SampledFrom([]time.Duration{1, 2, 5, 8, 30, 100}).Draw(r, "seconds") * time.Second)
			},
			"expire": func(*rapid.T) { al.Expire(p.now); p.expire() },
			"take":   func(r *rapid.T) { a := address.Draw(r, "address"); al.Take(a); p.entry(a).taken = true },
			"old": func(r *rapid.T) {
				a := address.Draw(r, "address")
				al.TakeOld(a)
				p.entry(a).taken, p.entry(a).old = true, true
			},
			"choose": func(r *rapid.T) {
				s := search(r)
				a, ok := al.Next(s, p.now)
				want, found := p.next(s)
				same(r, "next", a, ok, want, found)
				if !ok {
					return
				}
				undo := al.Advance(a)
				if rapid.Bool().Draw(r, "fails") {
					undo()
					return
				}
				al.Take(a)
				al.Chose(a)
				p.entry(a).taken, p.entry(a).chosen, p.after = true, true, a
			},
			"oldest": func(r *rapid.T) {
				s := search(r)
				a, _, ok := al.Oldest(s)
				want, found := p.oldest(s)
				same(r, "oldest", a, ok, want, found)
			},
			"bind": func(r *rapid.T) {
				a, n := address.Draw(r, "address"), name.Draw(r, "name")
				if !al.Taken(a) {
					return
				}
				if n == "" && rapid.Bool().Draw(r, "by number") {
					n = Number(a)
				}
				al.Bind(n, a, 0)
				p.bind(n, a)
			},
			"give back": func(r *rapid.T) {
				a, key := address.Draw(r, "address"), name.Draw(r, "key")
				tick()
				al.Take(a) // the address may have been free
				al.Return(a, key, p.now)
				p.release(a, key)
			},
			"free": func(r *rapid.T) {
				a := address.Draw(r, "address")
				al.Free(a)
				l := p.entry(a)
				l.taken, l.chosen, l.doubtful = false, false, false
			},
			"far": func(r *rapid.T) {
				a := address.Draw(r, "address")
				tick()
				al.ReturnRemote(a, p.now)
				l := p.entry(a)
				l.unbind()
				l.taken, l.chosen, l.doubtful = false, false, false
				if p.rules.Quarantine != 0 && !l.reserved {
					l.heldSince, l.forName = p.now, false
				}
			},
			"doubt": func(*rapid.T) {
				al.Doubt()
				for _, l := range p.entries {
					l.doubtful = l.taken
				}
			},
			"confirm": func(r *rapid.T) {
				a := address.Draw(r, "address")
				if got, want := al.Confirm(a), p.entry(a).doubtful; got != want {
					r.Fatalf("%s was in doubt: %v, want %v", a, got, want)
				}
				p.entry(a).doubtful = false
			},
			"next in doubt": func(r *rapid.T) {
				s := search(r)
				a, ok := al.NextDoubtful(s)
				at := slices.IndexFunc(p.all(), func(l *entry) bool {
					return l.doubtful && !l.addr.Less(s.First) && !s.Last.Less(l.addr) && !s.Skip(l.addr)
				})
				if ok != (at >= 0) || ok && a != p.all()[at].addr {
					r.Fatalf("in doubt is %s %v, want number %d", a, ok, at)
				}
				if ok {
					p.entry(a).doubtful = false
				}
			},
			"": func(r *rapid.T) {
				if got, want := printAllocator(al, p), p.print(); got != want {
					r.Fatalf("allocator\n%s\nwant\n%s", got, want)
				}
				for _, s := range []Search{{}, {Lowest: true}, {Again: true}} {
					s.First, s.Last, s.Skip = addrs[0], addrs[5], func(netip.Addr) bool { return false }
					a, ok := al.Next(s, p.now)
					want, found := p.next(s)
					same(r, "next", a, ok, want, found)
				}
				for _, n := range []string{"a", "b", "c", "r"} {
					a, reserved, second := al.AddressFor(n)
					want, isReserved := p.rules.Reserved[n]
					if l := p.named(n); l != nil {
						want = l.addr
					}
					if a != want || reserved != isReserved || second != (a.IsValid() && p.entry(a).taken && !p.entry(a).doubtful) {
						r.Fatalf("%s wishes for %s %v %v, want %s %v", n, a, reserved, second, want, isReserved)
					}
				}
				keys := p.recent(slices.DeleteFunc(p.all(), func(l *entry) bool { return l.key == "" || l.key == "r" }))
				key, ok := al.RecentKey(p.now, func(key string) bool { return key == "r" })
				if ok != (len(keys) > 0) || ok && key != slices.MinFunc(keys, func(a, al *entry) int { return cmp.Compare(a.key, al.key) }).key {
					r.Fatalf("key %q %v of %d", key, ok, len(keys))
				}
				since := p.now.Add(-20 * time.Second)
				back := slices.DeleteFunc(p.all(), func(l *entry) bool { return !l.backed || l.taken || l.back.Before(since) })
				if slices.ContainsFunc(p.all(), func(l *entry) bool { return l.chosen }) {
					back = nil
				}
				if got := al.Returned(since); len(got) != len(back) {
					r.Fatalf("given back: %v, want %d", got, len(back))
				}
			},
		})
	})
}

// Names without a container are dropped, the oldest first, and the queue that orders them does not grow.
func TestOldestBindingsAreDroppedAboveLimit(t *testing.T) {
	al, now := New(Lowest, time.Time{}), time.Unix(1_800_000_000, 0)
	al.Rule(Rules{Keep: -1})
	a := netip.MustParseAddr("10.0.0.1")
	for n := range 3 * maxNames {
		al.Take(a)
		al.Bind(fmt.Sprint("n", n), a, 0)
		now = now.Add(time.Second)
		if lost := al.Return(a, "", now); len(lost) != min(1, max(0, n+1-maxNames)) || len(lost) == 1 && lost[0].Name != fmt.Sprint("n", n-maxNames) {
			t.Fatalf("after %d names %v are lost", n+1, lost)
		}
		if len(al.bound) > 2*maxNames+minQueue {
			t.Fatalf("a queue of %d", len(al.bound))
		}
		a = a.Next()
	}
}
