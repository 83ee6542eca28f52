package ipam

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/internal/testutil/waittest"
	"github.com/weftnet/weft/ipam/space"
)

const (
	div24 = "blocks=blue,10.44.0.0/24"
	div6  = "blocks=blue,fd44::/64"
)

// lan connects the hosts of a test.
type lan struct {
	mu    sync.Mutex
	hosts map[string]*port // the hosts' connections by host name
	cut   map[string]bool  // the names of the hosts that are cut off
	other string           // the name of a host with another password
	asked atomic.Int64
	looks atomic.Int64  // how often a host listed the reachable hosts
	trip  time.Duration // round-trip time of a request
	// lost reports whether to drop a host's request, or the response to it.
	lost func(from string, answer bool) bool
	// busy counts the requests in progress, by sender and receiver. If it is nil, there is no limit.
	busy map[[2]string]*requestLimiter

	minHosts int // see [divided.Manager.MinHosts]
}

// requestLimiter is the rate limit that every weft version applies to the requests of one host. Excess requests are
// dropped.
type requestLimiter struct {
	now, asked int
	since      time.Time
}

func (a *requestLimiter) take() bool {
	if time.Since(a.since) >= time.Second {
		a.since, a.asked = time.Now(), 0
	}
	if a.now >= 4 || a.asked >= 64 {
		return false
	}
	a.now++
	a.asked++
	return true
}

// port is one host's connection to the others.
type port struct {
	*lan
	id, name string
	answer   func(context.Context, string, []byte) []byte // the host's request handler; nil while the host is off

	keyDerived time.Time // when the host has, or will have, the key of the cluster
}

func (p *port) Hosts() (names map[string]string, missing []string, err error) {
	p.looks.Add(1)
	p.mu.Lock()
	defer p.mu.Unlock()
	names = map[string]string{}
	for name, o := range p.hosts {
		switch {
		case o == p:
		case o.answer == nil || p.cut[name] != p.cut[p.name]:
			missing = append(missing, name)
		case o.id == p.id:
			return nil, nil, fmt.Errorf("host %s has this host's ID", name)
		default:
			names[o.id] = name
		}
	}
	slices.Sort(missing)
	return names, missing, nil
}

func (p *port) Stranger(missing string) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if missing == p.other {
		return "it has another password; set the same"
	}
	return ""
}

func (p *port) Ask(ctx context.Context, host string, request []byte) ([]byte, error) {
	names, _, err := p.Hosts()
	if err != nil || names[host] == "" {
		return nil, errors.New("unreachable")
	}
	p.mu.Lock()
	answer, lost := p.hosts[names[host]].answer, p.lost
	p.mu.Unlock()
	p.asked.Add(1)
	time.Sleep(p.trip)
	if done, ok := p.admit(names[host]); ok {
		defer done()
	} else {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	if answer == nil || lost != nil && lost(p.name, false) {
		return nil, errors.New("unreachable")
	}
	b := answer(ctx, p.id, request)
	if ctx.Err() != nil { // the response arrives too late
		return nil, ctx.Err()
	}
	if b == nil || lost != nil && lost(p.name, true) {
		return nil, errors.New("no answer")
	}
	return b, nil
}

// admit reports whether the named host accepts another request from this host. The caller calls done after the
// response.
func (p *port) admit(host string) (done func(), ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.busy == nil {
		return func() {}, true
	}
	way := [2]string{p.name, host}
	b := p.busy[way]
	if b == nil {
		b = new(requestLimiter)
		p.busy[way] = b
	}
	// The remote host frees the slot slightly after this host has received the response.
	return func() { time.AfterFunc(time.Millisecond, func() { p.set(func() { b.now-- }) }) }, b.take()
}

func (l *lan) set(f func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f()
}

// partition cuts the named hosts off from the others, and reconnects all the rest.
func (l *lan) partition(names ...string) {
	l.set(func() {
		l.cut = map[string]bool{}
		for _, n := range names {
			l.cut[n] = true
		}
	})
}

// site is a test host with a divided address space, connected to other hosts by a simulated lan. Its boots are
// numbered.
type site struct {
	*testHost
	port *port
	boot int
	run  *store.Bolt
	// creating is set while the engine creates the network. Afterwards, the network has the auxiliary address aux.
	creating atomic.Bool
	aux      string
}

// network creates a network with an auxiliary address, as the engine does.
func (s *site) network(subnet, aux string) (got string) {
	s.creating.Store(true)
	s.aux = aux
	pool := s.do("pool local " + subnet + " space=blue")
	if strings.HasPrefix(pool, "error") {
		return pool
	}
	s.do("gw " + pool)
	got = s.do("addr " + pool + " " + aux)
	time.Sleep(s.hello / 2) // simulate the driver's search for other hosts with the network; those hosts wait for s.hello
	s.creating.Store(false)
	return got
}

// add starts a host. In a test with several hosts, each one expects the others.
func (l *lan) add(tb testing.TB, name string) *site {
	tb.Helper()
	s := &site{port: &port{lan: l, id: "id-" + name, name: name}}
	l.set(func() { l.hosts[name] = s.port })
	dir := tb.TempDir()
	s.testHost = &testHost{
		tb: tb, path: filepath.Join(dir, "weft.db"), held: map[netip.Prefix][]string{}, name: name, hello: time.Second, minHosts: l.minHosts,
		wrap: func(r recordStore) recordStore { return r },
		more: func(c *testConfig) {
			var err error
			if s.run, err = store.OpenBoot(filepath.Join(dir, "run.db"), fmt.Sprint(s.boot)); err != nil {
				tb.Fatal(err)
			}
			c.Peers, c.Boot, c.HostID = s.port, s.run, s.port.id
			c.NetworksWith = func(netip.Prefix) []string {
				if s.creating.Load() {
					return nil
				}
				return []string{localID}
			}
			c.Used = func(netip.Prefix) (func(netip.Addr) string, bool) {
				return func(a netip.Addr) string {
					if !s.creating.Load() && a.String() == s.aux {
						return "any words"
					}
					return ""
				}, false
			}
			c.Auxiliary = func(netip.Prefix) map[netip.Addr]bool {
				a, err := netip.ParseAddr(s.aux)
				return map[netip.Addr]bool{a: err == nil && !s.creating.Load()}
			}
		},
	}
	s.on()
	tb.Cleanup(s.off)
	return s
}

func (s *site) on() {
	s.tb.Helper()
	s.start()
	s.port.set(func() { s.port.answer = s.Answer })
}

func (s *site) off() {
	s.port.set(func() { s.port.answer = nil })
	if s.stop != nil {
		s.stop()
		s.stop = nil
		_, _ = s.bolt.Close(), s.run.Close()
	}
}

// mute keeps the host reachable, but stops it from responding.
func (s *site) mute() {
	s.port.set(func() { s.port.answer = func(context.Context, string, []byte) []byte { return nil } })
}

// hang makes each request to the host last until its sender gives up.
func (s *site) hang() {
	s.port.set(func() {
		s.port.answer = func(ctx context.Context, _ string, _ []byte) []byte {
			<-ctx.Done()
			return nil
		}
	})
}

// again restarts the plugin; reboot restarts the host.
func (s *site) again()  { s.tb.Helper(); s.off(); s.on() }
func (s *site) reboot() { s.tb.Helper(); s.boot++; s.again() }

// save returns a copy of the disk, and restore puts it back.
func (s *site) save() []byte {
	s.tb.Helper()
	s.off()
	b, err := os.ReadFile(s.path)
	if err != nil {
		s.tb.Fatal(err)
	}
	s.on()
	return b
}

func (s *site) restore(b []byte) {
	s.tb.Helper()
	s.off()
	if err := os.WriteFile(s.path, b, 0o600); err != nil {
		s.tb.Fatal(err)
	}
	s.on()
}

// newSites returns hosts named alpha, beta and gamma. Their shares are those of a large cluster, four addresses of a
// /24, so that a few containers fill them.
func newSites(tb testing.TB, n int) (*lan, []*site) {
	tb.Helper()
	return newSitesAmong(tb, n, 32)
}

// newSitesAmong is like newSites, with the shares of a cluster of at least minHosts.
func newSitesAmong(tb testing.TB, n, minHosts int) (*lan, []*site) {
	tb.Helper()
	l := &lan{minHosts: minHosts, hosts: map[string]*port{}, cut: map[string]bool{}}
	var all []*site
	for _, name := range []string{"alpha", "beta", "gamma"}[:n] {
		all = append(all, l.add(tb, name))
	}
	return l, all
}

// play runs script lines of the form "HOST: CALL -> RESULT" and checks the results. P stands for the pool.
func play(t *testing.T, l *lan, all []*site, pool, script string) {
	t.Helper()
	for line := range strings.SplitSeq(strings.TrimSpace(script), "\n") {
		call, want, _ := strings.Cut(strings.TrimSpace(line), " -> ")
		name, call, _ := strings.Cut(call, ": ")
		if who, ok := strings.CutPrefix(strings.TrimSpace(line), "part:"); ok {
			l.partition(strings.Fields(who)...)
			continue
		}
		s := all[slices.IndexFunc(all, func(s *site) bool { return s.name == name })]
		long := func(s string) string {
			f := strings.Split(s, " ")
			for n := range f {
				if f[n] == "P" {
					f[n] = pool
				}
			}
			return strings.Join(f, " ")
		}
		switch call {
		case "again":
			s.again()
		case "reboot":
			s.reboot()
		case "off":
			s.off()
		case "on":
			s.on()
		case "mute":
			s.mute()
		case "heard":
			s.port.set(func() { s.port.answer = s.Answer })
		default:
			if got := s.do(long(call)); !matches(got, long(want)) {
				t.Errorf("%s\n got %s\nwant %s", line, got, long(want))
			}
		}
	}
}

// promptly waits under testing/synctest for a condition that must hold well before the hosts' periodic block map
// comparison, which runs once a minute.
func promptly(t *testing.T, what string, condition func() bool) {
	t.Helper()
	start := time.Now()
	waittest.Until(t, what, condition)
	if d := time.Since(start); d > 15*time.Second {
		t.Errorf("%s: only after %v", what, d)
	}
}

// checkOwnership fails the test if two hosts have assigned the same address, or a host has an address that it does not
// own. It returns the number of addresses.
func checkOwnership(t *testing.T, all []*site, pool string) (n int) {
	t.Helper()
	id, err := space.Parse(pool)
	if err != nil {
		t.Fatal(err)
	}
	users := map[netip.Addr]string{}
	for _, s := range all {
		p := s.pool(id.Pool)
		if p == nil {
			continue
		}
		p.mu.Lock()
		for _, a := range p.Used(id.Prefix.Addr().Is4(), false) {
			if p.IsGateway(a) || p.ReservedFor(a) != "" && !p.Taken(a) {
				continue
			}
			if users[a] != "" {
				t.Errorf("%s and %s have %s", users[a], s.name, a)
			}
			users[a] = s.name
			if !p.blocks.Owns(a) {
				t.Errorf("%s has %s, which it does not own", s.name, a)
			}
			n++
		}
		p.mu.Unlock()
	}
	return n
}
