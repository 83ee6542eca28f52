package ipam

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/weftnet/weft/ipam/internal/allocator"
	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/ipam/space"
)

// modelPool is a simple model of a pool.
type modelPool struct {
	key      space.Pool
	parts    []netip.Prefix                       // the ranges of the pool's networks, in order of request
	idle     map[netip.Prefix]bool                // ranges not used since the restart
	gave     map[netip.Prefix]bool                // ranges whose network set options
	taken    map[netip.Addr]int                   // each taken address with the number of its grant; negative if weft did not choose it
	last     netip.Addr                           // the address that was chosen last
	gateways []netip.Addr                         // the pool's gateways, the newest last
	asked    map[netip.Prefix]map[netip.Addr]bool // the gateways that each range's network requested
	stale    map[netip.Addr]bool
	adopted  bool
	// unconfirmed means that the swarm's current allocator has not requested the pool.
	unconfirmed bool

	opts  options.Pool
	since map[netip.Addr]time.Time // release times of the addresses in quarantine
	// releases has the released addresses, in quarantine or not. before has those taken before the last restart.
	releases map[netip.Addr]modelBack
	before   map[netip.Addr]bool
	names    map[string]netip.Addr
}

type modelBack struct {
	at    time.Time
	start bool
}

func newModelPool(id space.ID, o options.Pool) *modelPool {
	return &modelPool{
		key:      id.Pool,
		parts:    []netip.Prefix{id.Sub},
		idle:     map[netip.Prefix]bool{},
		gave:     map[netip.Prefix]bool{id.Sub: len(o.Raw) > 0},
		asked:    map[netip.Prefix]map[netip.Addr]bool{id.Sub: {}},
		opts:     o,
		taken:    map[netip.Addr]int{},
		stale:    map[netip.Addr]bool{},
		since:    map[netip.Addr]time.Time{},
		releases: map[netip.Addr]modelBack{},
		before:   map[netip.Addr]bool{},
		names:    map[string]netip.Addr{},
	}
}

// keeper returns the container name to which an address is bound, and whether the address is reserved.
func (p *modelPool) keeper(a netip.Addr) (name string, reserved bool) {
	for name, r := range p.opts.Reserved {
		if r.Addr == a {
			return name, true
		}
	}
	for name, b := range p.names {
		if b == a {
			return name, false
		}
	}
	return "", false
}

// model is a simple model of IPAM: maps and loops.
type model struct {
	pools         map[space.Pool]*modelPool
	held          map[netip.Prefix]string
	leaderAssigns bool // this host leads a swarm
	n             int
	// elected means that a swarm allocator has started and made no request yet.
	elected bool
	now     time.Time
	started time.Time
}

// expire ends the quarantines that are over.
func (m *model) expire(p *modelPool) {
	for a, at := range p.since {
		name, _ := p.keeper(a)
		rest := p.opts.Quarantine
		if rest <= 0 {
			rest = time.Minute
		}
		if name == "" && m.now.Sub(at) >= rest || name != "" && p.opts.Keep >= 0 && m.now.Sub(at) >= p.opts.Keep {
			delete(p.since, a)
			delete(p.names, name)
		}
	}
}

func (m *model) restart() {
	m.elected, m.started = false, m.now
	for _, p := range m.pools {
		clear(p.releases)
		clear(p.before)
		for a := range p.taken {
			p.before[a] = true
		}
		p.adopted, p.unconfirmed, p.stale, p.last = false, false, map[netip.Addr]bool{}, netip.Addr{}
		for _, sub := range p.parts {
			p.idle[sub] = true
		}
		for a := range p.since {
			if name, _ := p.keeper(a); name == "" {
				delete(p.since, a)
			}
		}
		for a, n := range p.taken {
			if n > 0 && (!p.last.IsValid() || n > p.taken[p.last]) {
				p.last = a
			}
		}
	}
}

func (m *model) overlap(k space.Pool) bool {
	for o := range m.pools {
		if o.Space == k.Space && o != k && o.Prefix.Overlaps(k.Prefix) {
			return true
		}
	}
	return false
}

// overlapping returns the pools that a new pool would displace, and whether displacing them is allowed.
func (m *model) overlapping(k space.Pool) (list []space.Pool, ok bool) {
	ok = true
	for o, p := range m.pools {
		if o.Space == k.Space && o != k && o.Prefix.Overlaps(k.Prefix) {
			list, ok = append(list, o), ok && p.unconfirmed
		}
	}
	return list, ok
}

// confirm updates the model for a swarm allocator's request for a pool, which confirms that pool.
func (m *model) confirm(id space.ID) {
	if id.Space != "weft-global" {
		return
	}
	for k, p := range m.pools {
		if n := len(m.held[k.Prefix]); m.elected && k.Space == "weft-global" && (n == 0 || n == 25) {
			p.unconfirmed, p.stale = true, map[netip.Addr]bool{}
			for a := range p.taken {
				p.stale[a] = true
			}
		}
	}
	m.elected = false
	if p := m.pools[id.Pool]; p != nil {
		p.unconfirmed = false
	}
}

// requestPool reports whether the pool is granted.
func (m *model) requestPool(id space.ID, o options.Pool) bool {
	m.confirm(id)
	p := m.pools[id.Pool]
	if p == nil {
		list, ok := m.overlapping(id.Pool)
		for _, o := range list {
			if ok {
				delete(m.pools, o)
			}
		}
		if m.overlap(id.Pool) {
			return false
		}
		m.pools[id.Pool] = newModelPool(id, o)
		return true
	}
	net := m.held[id.Prefix]
	repeated := len(net) == 25 && slices.Contains(p.parts, id.Sub) && p.idle[id.Sub]
	if repeated && len(p.parts) > 1 {
		for a := range p.taken { // the addresses of the other networks are not affected
			if id.Sub.Contains(a) && !slices.Contains(p.gateways, a) {
				p.stale[a] = true
			}
		}
	} else if id.Space == "weft-global" || repeated {
		if id.Space != "weft-global" {
			p.stale = map[netip.Addr]bool{}
			for a := range p.taken {
				p.stale[a] = true
			}
		}
		p.adopted = true
		p.parts = []netip.Prefix{id.Sub}
		p.asked[id.Sub] = map[netip.Addr]bool{}
		for _, a := range p.gateways {
			p.asked[id.Sub][a] = true
		}
		p.dropUnusedGateways()
	} else {
		// Conflicting ranges are deleted if no network uses them.
		var stay []netip.Prefix
		unused := true
		for _, sub := range p.parts {
			unused = unused && p.idle[sub]
			if !overlap(sub, id.Sub) {
				stay = append(stay, sub)
			} else if !p.idle[sub] {
				return false
			}
		}
		if unused && net == "" {
			stay = nil
		}
		if net != "" && len(stay) == 0 {
			return false
		}
		if len(stay) == 0 {
			p.adopted, p.stale = true, map[netip.Addr]bool{}
			for a := range p.taken {
				p.stale[a] = true
			}
		}
		p.parts = append(stay, id.Sub)
		p.asked[id.Sub] = map[netip.Addr]bool{}
		for _, a := range p.gateways {
			if len(stay) == 0 {
				p.asked[id.Sub][a] = true
			}
		}
		p.dropUnusedGateways()
	}
	if !repeated {
		delete(p.idle, id.Sub)
	}
	p.opts, p.gave[id.Sub] = o, len(o.Raw) > 0
	for name, r := range o.Reserved {
		delete(p.since, r.Addr)
		for other, a := range p.names {
			if a == r.Addr || other == name {
				delete(p.names, other)
				delete(p.since, a)
			}
		}
	}
	return true
}

// requestAddress returns the granted address, if any.
func (m *model) requestAddress(r addressRequest) (netip.Addr, bool) {
	first, last := r.id.Usable()
	if r.want.IsValid() && (r.want.Less(first) || last.Less(r.want)) {
		return netip.Addr{}, false
	}
	p := m.pools[r.id.Pool]
	if p == nil {
		if m.overlap(r.id.Pool) {
			return netip.Addr{}, false
		}
		p = newModelPool(r.id, plain)
		m.pools[r.id.Pool] = p
	}
	if k := p.key; k.Space == "weft-local" && !slices.ContainsFunc(p.parts, func(sub netip.Prefix) bool { return overlap(sub, r.id.Sub) }) {
		p.parts = append(p.parts, r.id.Sub) // the range's record was lost, and this request restores it
		p.gave[r.id.Sub], p.asked[r.id.Sub] = false, map[netip.Addr]bool{}
	}
	if _, taken := p.taken[r.want]; r.kind == allocator.Gateway && !taken {
		if _, reserved := p.keeper(r.want); reserved {
			return netip.Addr{}, false
		}
	}
	if _, reserved := p.keeper(r.want); r.kind == allocator.Gateway && r.want.IsValid() && reserved {
		if _, taken := p.taken[r.want]; !taken {
			return netip.Addr{}, false // the address is reserved for a container
		}
	}
	if r.kind != allocator.Gateway {
		m.expire(p)
		if _, reserved := p.opts.Reserved[r.name]; r.name != "" && !reserved && r.id.Sub.IsValid() {
			qualified := allocator.Qualified(r.name, r.id.Sub.Addr())
			if p.names[qualified].IsValid() || p.others(r.id.Sub, p.names[r.name]) {
				r.name = qualified
			}
		}
		a := p.names[r.name]
		if r.name != "" {
			if res, ok := p.opts.Reserved[r.name]; ok {
				a = res.Addr
			}
		}
		_, taken := p.taken[a]
		owner, reserved := p.keeper(r.want)
		switch {
		case r.want.IsValid() && reserved && r.name != "" && r.name != owner:
			return netip.Addr{}, false
		case r.name == "":
		case r.want.IsValid():
			if b, ok := p.names[r.name]; ok && b != r.want {
				if _, taken := p.taken[b]; taken {
					r.name = ""
				}
			}
		case a.IsValid() && taken && !p.stale[a]:
			r.name = ""
		case a.IsValid() && p.others(r.id.Sub, a) && p.opts.Reserved[r.name].Addr != a:
			r.name = ""
		case a.IsValid():
			r.want, r.kind = a, allocator.Named
		case p.opts.Keep == 0:
			r.name = ""
		}
		if r.kind == allocator.Explicit && r.name == "" && !r.id.Global() && len(m.held[r.id.Prefix]) != 25 && p.opts.Keep != 0 && !reserved {
			r.name = allocator.Number(r.want)
		}
	}
	n := m.n
	got, ok := m.grant(p, r)
	if ok && r.kind == allocator.Gateway && slices.Contains(p.gateways, got) {
		at := slices.IndexFunc(p.parts, func(sub netip.Prefix) bool { return overlap(sub, r.id.Sub) })
		p.asked[p.parts[max(at, 0)]][got] = true
	}
	if !ok || m.n == n { // nothing was assigned, or the same address was granted again
		return got, ok
	}
	// The assigned address leaves quarantine, and no other name keeps it.
	delete(p.since, got)
	for name, b := range p.names {
		if b == got && name != r.name {
			delete(p.names, name)
		}
	}
	if _, reserved := p.opts.Reserved[r.name]; r.name != "" && !reserved && p.opts.Keep != 0 {
		delete(p.since, p.names[r.name])
		p.names[r.name] = got
	}
	return got, true
}

func (m *model) grant(p *modelPool, r addressRequest) (netip.Addr, bool) {
	delete(p.idle, r.id.Sub)
	if len(p.parts) == 1 {
		delete(p.idle, p.parts[0])
	}
	a := r.want
	if !a.IsValid() {
		if gw := p.gateway(r.id.Sub); r.kind == allocator.Gateway && gw.IsValid() && (p.adopted || r.id.Space == "weft-global" || len(p.parts) > 1) {
			delete(p.stale, gw)
			return gw, true
		}
		first, last := r.id.Auto()
		var order []netip.Addr
		for a := first; !last.Less(a); a = a.Next() {
			order = append(order, a)
		}
		if r.kind == allocator.Auto && r.id.Space == "weft-global" && p.last.IsValid() { // start after the address that was chosen last
			if n := slices.Index(order, p.last.Next()); n > 0 {
				order = append(order[n:], order[:n]...)
			}
		}
		free := slices.DeleteFunc(order, func(a netip.Addr) bool {
			_, taken := p.taken[a]
			_, reserved := p.keeper(a)
			return taken || reserved
		})
		for a := first; len(free) == 0 && r.id.Space == "weft-global" && !p.unconfirmed && !last.Less(a); a = a.Next() {
			if !p.stale[a] || slices.Contains(p.gateways, a) {
				continue
			}
			m.releaseAddress(r.id, a)
			if _, reserved := p.keeper(a); !reserved {
				free = []netip.Addr{a}
			}
		}
		if len(free) == 0 {
			return netip.Addr{}, false
		}
		rests := func(a netip.Addr) bool { _, rests := p.since[a]; return rests }
		fresh := slices.IndexFunc(free, func(a netip.Addr) bool { return !rests(a) })
		justNow := slices.IndexFunc(free, func(a netip.Addr) bool {
			b, ok := p.releases[a]
			return ok && !rests(a) && (m.now.Sub(b.at) < 10*time.Second || b.start && m.now.Sub(m.started) < 2*time.Minute)
		})
		if justNow >= 0 && r.kind == allocator.Auto && r.name == "" && r.id.Space != "weft-global" {
			fresh = justNow
		}
		a = free[max(fresh, 0)]
		if fresh < 0 {
			asked := func(a netip.Addr) int {
				if name, _ := p.keeper(a); allocator.IsNumber(name) {
					return 1
				}
				return 0
			}
			a = slices.MinFunc(free, func(a, b netip.Addr) int {
				return cmp.Or(asked(a)-asked(b), p.since[a].Compare(p.since[b]), a.Compare(b))
			})
			if name, _ := p.keeper(a); name != "" {
				delete(p.names, name)
			}
			delete(p.since, a)
		}
	} else if _, ok := p.taken[a]; ok {
		router := r.kind == allocator.Gateway && len(p.parts) > 1 && slices.Contains(p.gateways, a)
		if !p.stale[a] && !router && r.id.Space != "weft-global" && (!m.leaderAssigns || len(m.held[r.id.Prefix]) != 25) {
			return netip.Addr{}, false
		}
		delete(p.stale, a)
		return a, true
	}
	m.n++
	p.taken[a] = -m.n
	if r.kind == allocator.Auto {
		p.taken[a], p.last = m.n, a
	}
	if r.kind == allocator.Gateway {
		p.gateways = append(p.gateways, a)
	}
	return a, true
}

func (m *model) releaseAddress(id space.ID, a netip.Addr) {
	if p := m.pools[id.Pool]; p != nil {
		if len(p.parts) > 1 && slices.Contains(p.gateways, a) {
			return // other networks share the gateway
		}
		name, reserved := p.keeper(a)
		if _, ok := p.taken[a]; ok && !slices.Contains(p.gateways, a) {
			p.releases[a] = modelBack{m.now, p.before[a] && m.now.Sub(m.started) < time.Minute}
			delete(p.before, a)
		}
		if _, ok := p.taken[a]; ok && !reserved && (name != "" || p.opts.Quarantine > 0) && !slices.Contains(p.gateways, a) {
			p.since[a] = m.now
		}
		delete(p.taken, a)
		delete(p.stale, a)
		p.gateways = slices.DeleteFunc(p.gateways, func(g netip.Addr) bool { return g == a })
		for _, asked := range p.asked {
			delete(asked, a)
		}
	}
}

func (m *model) releasePool(id space.ID) {
	p := m.pools[id.Pool]
	if p == nil {
		return
	}
	n := len(p.parts)
	p.parts = slices.DeleteFunc(p.parts, func(sub netip.Prefix) bool { return sub == id.Sub })
	switch len(p.parts) {
	case n:
		return
	case 0:
		delete(m.pools, id.Pool)
	default:
		p.dropUnusedGateways()
	}
	for name, a := range p.names {
		if _, taken := p.taken[a]; id.Sub.Contains(a) && !taken && !allocator.IsNumber(name) {
			delete(p.names, name)
			delete(p.since, a)
		}
	}
	if !slices.ContainsFunc(p.parts, func(sub netip.Prefix) bool { return p.gave[sub] }) {
		p.opts = plain
	}
}

// gateway returns the gateway of a network whose user chose none.
func (p *modelPool) gateway(sub netip.Prefix) (gw netip.Addr) {
	for _, sub := range append([]netip.Prefix{sub}, p.parts...) {
		for _, a := range p.gateways {
			if p.asked[sub][a] || len(p.parts) == 1 {
				gw = a
			}
		}
		if gw.IsValid() {
			break
		}
	}
	return gw
}

// dropUnusedGateways removes the gateways that none of the networks requested.
func (p *modelPool) dropUnusedGateways() {
	maps.DeleteFunc(p.asked, func(sub netip.Prefix, _ map[netip.Addr]bool) bool { return !slices.Contains(p.parts, sub) })
	gone := slices.DeleteFunc(slices.Clone(p.gateways), func(a netip.Addr) bool {
		return slices.ContainsFunc(p.parts, func(sub netip.Prefix) bool { return p.asked[sub][a] })
	})
	for _, a := range gone {
		delete(p.taken, a)
		delete(p.stale, a)
		p.gateways = slices.DeleteFunc(p.gateways, func(g netip.Addr) bool { return g == a })
	}
}

func overlap(a, b netip.Prefix) bool { return !a.IsValid() || !b.IsValid() || a.Overlaps(b) }

// others reports whether an address is in the range of another network.
func (p *modelPool) others(sub netip.Prefix, a netip.Addr) bool {
	return len(p.parts) > 1 && slices.ContainsFunc(p.parts, func(o netip.Prefix) bool { return o != sub && o.Contains(a) })
}

// status returns the model's version of Status.
func (m *model) status() string {
	var lines []string
	for _, p := range m.pools {
		m.expire(p) // Status also ends expired quarantines
		lines = append(lines, fmt.Sprintf("%s %v %d", space.ID{Pool: p.key, Sub: p.parts[0]}, p.parts[1:], len(p.taken)))
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// plain has the options of a restored pool.
var plain = options.Pool{Quarantine: allocator.QuarantineRemote, Keep: -1}

// Random calls, restarts and changes of holders run on the real IPAM with a real file and on the model. Every result is
// compared.
func TestIPAMMatchesModelUnderRandomCalls(t *testing.T) {
	t.Parallel()
	given := map[string]map[string]string{
		"10.0.0.0/30": {"quarantine": "0"},
		"10.0.0.0/29": {"quarantine": "60s"},
		"10.0.0.0/28": {"reserve.r": "10.0.0.5,02:00:00:00:00:05", "keep": "3m"},
		"10.0.0.8/31": {"keep": "0"},
		"fd00::/125":  {"reserve.r": "fd00::3", "reserve.s": "10.0.0.1,fd00::4"},
	}
	var ids []space.ID
	for _, s := range []string{
		"10.0.0.0/29", "10.0.0.0/29,10.0.0.4/30", "10.0.0.0/29,10.0.0.2/31", "10.0.0.0/29,10.0.0.0/31",
		"10.0.0.0/30", "10.0.0.8/31", "10.0.0.0/28", "fd00::/125", "fd00::/125,fd00::4/127", "10.0.0.12/32",
	} {
		for _, in := range []string{"weft-local", "weft-global"} {
			id, err := space.Parse(in + "," + s)
			if err != nil {
				t.Fatal(err)
			}
			ids = append(ids, id)
		}
	}
	checkProperty(t, func(r *rapid.T) {
		h := newTestHost(t)
		h.clock, h.leaderAssigns = time.Unix(1_800_000_000, 0), rapid.Bool().Draw(r, "led")
		h.restart()
		m := &model{pools: map[space.Pool]*modelPool{}, held: map[netip.Prefix]string{}, leaderAssigns: h.leaderAssigns, now: h.clock, started: h.clock}
		aName := rapid.SampledFrom([]string{"", "a", "b", "c", "r", "s"})
		anID := rapid.SampledFrom(ids)
		anAddress := func(r *rapid.T, id space.ID) netip.Addr {
			a := id.Prefix.Addr()
			for range rapid.IntRange(0, 8).Draw(r, "offset") {
				a = a.Next()
			}
			return a
		}
		address := func(r *rapid.T, req addressRequest) {
			got, _, err := h.requestAddress(t.Context(), req)
			want, ok := m.requestAddress(req)
			if ok != (err == nil) || ok && got != req.id.With(want) {
				r.Fatalf("%s %s in %s: %s, %v; want %s %v", req.kind, req.want, req.id, got, err, want, ok)
			}
		}
		r.Repeat(map[string]func(*rapid.T){
			"pool": func(r *rapid.T) {
				id := anID.Draw(r, "pool")
				o, err := options.Parse(given[id.Prefix.String()], id.Prefix)
				if err != nil {
					r.Fatal(err)
				}
				_, err = h.requestPool(t.Context(), options.Request{ID: id, Options: o})
				if want := m.requestPool(id, o); want != (err == nil) {
					r.Fatalf("pool %s: %v, want %v", id, err, want)
				}
			},
			"next": func(r *rapid.T) {
				req := addressRequest{id: anID.Draw(r, "pool"), kind: allocator.Auto}
				if !req.id.Global() {
					req.name = aName.Draw(r, "name")
				}
				address(r, req)
			},
			"wait": func(r *rapid.T) {
				h.clock = h.clock.Add(rapid.SampledFrom([]time.Duration{1, 2, 50, 100}).Draw(r, "seconds") * time.Second)
				m.now = h.clock
			},
			"gateway": func(r *rapid.T) {
				address(r, addressRequest{id: anID.Draw(r, "pool"), kind: allocator.Gateway})
			},
			"address": func(r *rapid.T) {
				id := anID.Draw(r, "pool")
				req := addressRequest{id: id, want: anAddress(r, id), kind: rapid.SampledFrom([]allocator.Kind{allocator.Explicit, allocator.Gateway}).Draw(r, "kind")}
				if !id.Global() && req.kind == allocator.Explicit {
					req.name = aName.Draw(r, "name")
				}
				address(r, req)
			},
			"release address": func(r *rapid.T) {
				id := anID.Draw(r, "pool")
				a := anAddress(r, id)
				if err := h.releaseAddress(t.Context(), id, a); err != nil {
					r.Fatal(err)
				}
				m.releaseAddress(id, a)
			},
			"release pool": func(r *rapid.T) {
				id := anID.Draw(r, "pool")
				if err := h.releasePool(t.Context(), id); err != nil {
					r.Fatal(err)
				}
				m.releasePool(id)
			},
			"hold": func(r *rapid.T) {
				id := rapid.SampledFrom([]string{"", localID, swarmID}).Draw(r, "network")
				p := anID.Draw(r, "pool").Prefix
				m.held[p] = id
				h.hold(p.String())
				if id != "" {
					h.hold(p.String(), id)
				}
			},
			"elected": func(*rapid.T) {
				h.Elected()
				m.elected = true
			},
			"restart": func(*rapid.T) {
				h.restart()
				m.restart()
			},
			"": func(r *rapid.T) {
				// The model does not know the names of removed networks, whose addresses are assigned last. They have
				// tests of their own.
				if saved := h.savedBindings.List(h.clock); len(saved) > 0 {
					if err := h.savedBindings.Delete(t.Context(), saved...); err != nil {
						r.Fatal(err)
					}
				}
				var lines []string
				for _, p := range h.Status(t.Context()).Pools {
					lines = append(lines, fmt.Sprintf("%s %v %d", p.ID, p.MoreSubPools, p.Used))
				}
				slices.Sort(lines)
				if got, want := strings.Join(lines, "\n"), m.status(); got != want {
					r.Fatalf("status\n%s\nwant\n%s", got, want)
				}
				for k, mp := range m.pools {
					p := h.pool(k)
					var bound []string
					for _, b := range p.Bindings() {
						bound = append(bound, b.Name+" "+b.Address.String())
					}
					var want []string
					for name, a := range mp.names {
						want = append(want, name+" "+a.String())
					}
					slices.Sort(bound)
					slices.Sort(want)
					if !slices.Equal(bound, want) {
						r.Fatalf("pool %s: names %v, want %v", k.Prefix, bound, want)
					}
					for a := range maps.Keys(mp.taken) {
						if !p.Taken(a) {
							r.Fatalf("%s is not taken", a)
						}
					}
				}
			},
		})
		if err := h.bolt.Close(); err != nil {
			r.Fatal(err)
		}
	})
}
