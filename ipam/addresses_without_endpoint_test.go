package ipam

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/ipam/space"
)

// These durations mirror those of package book.
const (
	awaitTime  = 45 * time.Second
	awaitStart = 2 * time.Minute
)

const leasedSubnet6 = "fd77::/64"

// inhabited assigns all pools of the test host to one network. The returned map holds the addresses of its endpoints.
func (h *house) inhabited(subnets ...string) map[string]bool {
	for _, s := range subnets {
		h.hold(s, localID)
	}
	has := map[string]bool{}
	h.used = func(netip.Prefix) (func(netip.Addr) string, bool) {
		return func(a netip.Addr) string {
			if has[a.String()] {
				return "endpoint e"
			}
			return ""
		}, true
	}
	return has
}

// TestRefusedFamily: if an endpoint's IPv6 address is refused, its IPv4 lease is released at once,
// and other leases stay. The engine sends no release.
func TestRefusedFamily(t *testing.T) {
	l := newLeasing(t, nil)
	has := l.inhabited(leasedSubnet, leasedSubnet6)
	id6 := l.do("pool local " + leasedSubnet6)
	first := strings.TrimSuffix(l.addressFor(leasedPool, "", ""), "/24")
	has[first] = true
	l.clock = l.clock.Add(time.Minute)
	l.releaseOverdue(t.Context())
	l.checkFree = func(_ context.Context, p netip.Prefix, _ netip.Addr) error {
		if p.Addr().Is6() {
			return errors.New("somebody has it")
		}
		return nil
	}
	for n := range 2 * leasedSize {
		if got := l.addressFor(leasedPool, "", ""); strings.HasPrefix(got, "error") {
			t.Fatalf("start %d: %s", n, got)
		}
		if got := l.addressFor(id6, "", ""); !strings.HasPrefix(got, "error") {
			t.Fatal(got)
		}
		l.clock = l.clock.Add(3 * time.Second) // the restart policy's pause
	}
	if len(l.server.leases) != 1 || l.only().Len() != 1 || !l.only().Taken(netip.MustParseAddr(first)) {
		t.Errorf("leased %v, taken %d, the one with an endpoint is %s", l.server.leases, l.only().Len(), first)
	}
	// Two addresses wait for an endpoint, so it is unknown which one belongs to the refused request.
	l.addressFor(leasedPool, "", "")
	l.addressFor(leasedPool, "", "")
	l.addressFor(id6, "", "")
	if n := l.only().Len(); n != 3 {
		t.Errorf("%d taken", n)
	}
	l.clock = l.clock.Add(time.Minute)
	l.releaseOverdue(t.Context())
	l.releaseOverdue(t.Context())
	if n := l.only().Len(); n != 1 || len(l.server.leases) != 1 {
		t.Errorf("after a minute %d taken, leased %v", n, l.server.leases)
	}
}

// TestRefusedFamilyOfATask: the same on a node of a swarm that requests the addresses itself.
func TestRefusedFamilyOfATask(t *testing.T) {
	h := newHouse(t)
	id4, id6 := h.do("pool local 10.1.0.0/29"), h.do("pool local fd05::/64")
	h.inhabited()
	h.hold("10.1.0.0/29", swarmID)
	h.hold("fd05::/64", swarmID)
	h.checkFree = func(_ context.Context, p netip.Prefix, _ netip.Addr) error {
		if p.Addr().Is6() {
			return errors.New("somebody has it")
		}
		return nil
	}
	for range 3 {
		if got := h.do("addr " + id4); got != "10.1.0.1/29" {
			t.Error(got)
		}
		if got := h.do("addr " + id6); !strings.Contains(got, "somebody has it") {
			t.Error(got)
		}
	}
}

// TestRefusedFamilyOfAnother: the same with Docker's own macvlan, whose endpoints are unknown.
// Other leases of that server stay, and so do those on another link.
func TestRefusedFamilyOfAnother(t *testing.T) {
	for _, name := range []string{"", "web"} { // engines since 29.0 send a name
		l := newLeasing(t, nil)
		id6, err := l.pooled(leasedSubnet6, map[string]string{"dhcp": "lan0"})
		if err != nil {
			t.Fatal(err)
		}
		elsewhere, err := l.pooled("fd78::/64", map[string]string{"dhcp": "lan1"})
		if err != nil {
			t.Fatal(err)
		}
		l.server.refuse6 = true
		first := l.addressFor(leasedPool, "db", "")
		l.clock = l.clock.Add(time.Minute)
		for n := range 2 * leasedSize {
			if got := l.addressFor(leasedPool, name, ""); strings.HasPrefix(got, "error") {
				t.Fatalf("start %d of %q: %s", n, name, got)
			}
			if got := l.addressFor(id6, name, ""); !strings.HasPrefix(got, "error") {
				t.Fatal(got)
			}
			l.clock = l.clock.Add(3 * time.Second)
		}
		if p := l.only(); p.Len() != 1 || !p.Taken(netip.MustParsePrefix(first).Addr()) {
			t.Errorf("%q: %d taken", name, p.Len())
		}
		l.addressFor(leasedPool, name, "")
		l.addressFor(elsewhere, name, "")
		if n := l.only().Len(); n != 2 {
			t.Errorf("%q: %d taken, after a refusal on another link", name, n)
		}
		l.addressFor(leasedPool, strings.Replace(name, "web", "mail", 1), "")
		l.addressFor(id6, name, "")
		want := uint64(3) // it is unknown which one is meant
		if name != "" {
			want = 2
		}
		if n := l.only().Len(); n != want {
			t.Errorf("%q: %d taken beside another start, want %d", name, n, want)
		}
		// One container gets both addresses; then another container's first request is refused.
		p, a := l.pool(space.Pool{Space: "dhcp=lan0", Prefix: netip.MustParsePrefix(leasedSubnet6)}), netip.MustParseAddr("fd77::5")
		p.Take(a)
		p.Await(a, l.clock, name)
		if got := l.addressFor(leasedPool, name, "10.77.0.200"); !strings.HasPrefix(got, "error") || !p.Taken(a) {
			t.Errorf("%q: %s, and the other container has lost its IPv6 address", name, got)
		}
	}
}

// TestNoEndpointCame: an address without an endpoint is free within a minute, even if the process
// died meanwhile, and all others stay.
func TestNoEndpointCame(t *testing.T) {
	for _, restart := range []bool{false, true} {
		h := newClock(t)
		id := h.do("pool local 10.1.0.0/24")
		gw := h.do("gw " + id)
		h.do("addr " + id + " 10.1.0.5") // as an auxiliary address
		kept := strings.TrimSuffix(h.do("addr "+id), "/24")
		h.do("addr " + id)
		h.do("pool local 10.2.0.0/24") // of another driver
		h.do("addr weft-local,10.2.0.0/24")
		if restart {
			h.restart()
		}
		has := h.inhabited("10.1.0.0/24")
		has[kept], has["10.1.0.5"] = true, true
		one := h.used
		h.used = func(p netip.Prefix) (func(netip.Addr) string, bool) {
			by, _ := one(p)
			return by, p.String() == "10.1.0.0/24"
		}
		used := func() (n uint64) {
			for _, p := range h.Status(t.Context()).Pools {
				n += p.Used
			}
			return n
		}
		h.clock = h.clock.Add(44 * time.Second)
		h.releaseOverdue(t.Context())
		if n := used(); n != 5 {
			t.Errorf("restart %v: %d used before it is time", restart, n)
		}
		h.clock = h.clock.Add(time.Second)
		h.releaseOverdue(t.Context())
		if n := used(); n != 5 {
			t.Errorf("restart %v: %d used after one look", restart, n)
		}
		h.releaseOverdue(t.Context())
		if n := used(); n != 4 {
			t.Errorf("restart %v: %d used of %s, 10.1.0.5, %s and the other driver's", restart, n, gw, kept)
		}
		h.clock = h.clock.Add(awaitStart)
		h.releaseOverdue(t.Context())
		delete(has, kept) // its endpoint existed: the engine will release it
		h.clock = h.clock.Add(time.Hour)
		h.releaseOverdue(t.Context())
		if n := used(); n != 4 {
			t.Errorf("restart %v: %d used, an hour later", restart, n)
		}
		h.led = true
		h.restart()
		h.hold("10.1.0.0/24", swarmID)
		h.hold("10.2.0.0/24", swarmID)
		h.used = one
		h.clock = h.clock.Add(time.Hour)
		h.releaseOverdue(t.Context())
		if n := used(); n != 4 {
			t.Errorf("restart %v: %d used, in a swarm", restart, n)
		}
	}
}

// TestLostLink: a container whose interface is gone keeps its address. The engine releases the address when the
// container stops, so no other container may have it by then.
func TestLostLink(t *testing.T) {
	h := newClock(t)
	id := h.do("pool local 10.1.0.0/24")
	h.do("gw " + id)
	a := netip.MustParseAddr(strings.TrimSuffix(h.do("addr "+id), "/24"))
	h.inhabited("10.1.0.0/24")
	h.lost = func(netip.Prefix) map[netip.Addr]bool { return map[netip.Addr]bool{a: true} }
	for range 3 {
		h.clock = h.clock.Add(time.Minute)
		h.releaseOverdue(t.Context())
	}
	if n := h.Status(t.Context()).Pools[0].Used; n != 2 {
		t.Errorf("%d used, want the gateway and %s", n, a)
	}
}

// TestSharedNoEndpointCame: the same for an address of a shared pool, which no other host can get
// until then.
func TestSharedNoEndpointCame(t *testing.T) {
	t.Parallel()
	_, all := newHosts(t, 1)
	expect(t, all, `
		alpha: pool local 10.44.0.0/16 space=blue -> BLUE
		alpha: gw BLUE -> 10.44.0.1/16
		alpha: addr BLUE -> 10.44.0.2/16
		alpha: addr BLUE -> 10.44.0.3/16
		alpha: restart
		alpha: addr BLUE 10.44.0.9 -> 10.44.0.9/16`)
	h := all[0]
	h.stop() // the loops read the clock
	h.stop = func() {}
	has := h.inhabited("10.44.0.0/16")
	has["10.44.0.2"], has["10.44.0.9"] = true, true
	h.now = func() time.Time { return time.Now().Add(awaitTime) }
	for range 2 { // checks in a row
		h.releaseOverdue(t.Context())
	}
	if left := strings.Join(inEtcd(t, h.shared), " "); strings.Contains(left, "10.44.0.3") || strings.Count(left, "/addr/") != 3 {
		t.Errorf("left in etcd: %s", left)
	}
}

// TestEndpointLeftWhileDown: if the engine ended a container while the plugin was down, the driver
// notices that some time after its start, and nobody releases the address.
func TestEndpointLeftWhileDown(t *testing.T) {
	h := newClock(t)
	id := h.do("pool local 10.1.0.0/24")
	a := strings.TrimSuffix(h.do("addr "+id), "/24")
	h.restart()
	has := h.inhabited("10.1.0.0/24")
	has[a] = true
	pass := func(d time.Duration, want uint64) {
		t.Helper()
		h.clock = h.clock.Add(d)
		h.releaseOverdue(t.Context())
		if n := h.Status(t.Context()).Pools[0].Used; n != want {
			t.Errorf("%d used, want %d", n, want)
		}
	}
	pass(awaitTime+time.Second, 1)
	delete(has, a) // the driver forgets the endpoint
	pass(awaitEvery, 1)
	pass(awaitEvery, 0)
	a = strings.TrimSuffix(h.do("addr "+id), "/24")
	h.restart()
	has[a] = true
	pass(awaitStart, 1)
	delete(has, a) // its endpoint existed: the engine will release it
	pass(time.Hour, 1)
}

// TestNoEndpointNoExtension: if no endpoint has a leased address any more, the lease is released
// instead of extended.
func TestNoEndpointNoExtension(t *testing.T) {
	l := newLeasing(t, nil)
	has := l.inhabited(leasedSubnet)
	a := strings.TrimSuffix(l.addressFor(leasedPool, "", ""), "/24")
	has[a] = true
	l.clock = l.clock.Add(time.Minute)
	l.releaseOverdue(t.Context())
	l.clock = l.clock.Add(31 * time.Minute)
	l.run()
	if l.server.asked != 1 || len(l.server.leases) != 1 {
		t.Errorf("asked %d times, leased %v", l.server.asked, l.server.leases)
	}
	delete(has, a)
	l.clock = l.clock.Add(31 * time.Minute)
	l.run()
	l.clock = l.clock.Add(awaitTime)
	l.releaseOverdue(t.Context())
	l.run()
	l.releaseOverdue(t.Context())
	if l.server.asked != 1 || len(l.server.leases) != 0 || l.only().Len() != 0 {
		t.Errorf("without an endpoint: asked %d times, leased %v", l.server.asked, l.server.leases)
	}
}

// TestLeasesAfterCrash: after a crash, the engine of a swarm's node requests another pool with DHCP.
// The leases of the old tasks are released, and that of another driver's container stays.
func TestLeasesAfterCrash(t *testing.T) {
	l := newLeasing(t, nil)
	old := netip.MustParsePrefix(l.addressFor(leasedPool, "", ""))
	macvlan := netip.MustParsePrefix(l.addressFor(leasedPool, "", "")).Addr()
	l.restart()
	has := l.inhabited()
	l.hold(leasedSubnet, swarmID)
	l.Assigned("lan0", old.Masked(), old.Addr(), "e", options.MAC{}) // as the driver does at its start
	id, err := l.pooled(leasedSubnet, map[string]string{"dhcp": "lan0"})
	if err != nil || id == leasedPool {
		t.Fatal(id, err)
	}
	now := strings.TrimSuffix(l.addressFor(id, "", ""), "/24")
	has[now] = true
	l.clock = l.clock.Add(awaitTime)
	for range 2 {
		l.releaseOverdue(t.Context())
	}
	if p := l.only(); p.Taken(old.Addr()) || !p.Taken(macvlan) || len(l.server.leases) != 2 {
		t.Errorf("%s is taken: %v; %s is: %v; leased %v", old.Addr(), p.Taken(old.Addr()), macvlan, p.Taken(macvlan), l.server.leases)
	}
}

// TestReleaseAfterLook: the engine deletes an endpoint and then releases its address. A check in between does not free
// the address: the next container would get it, and the late release would free it again.
func TestReleaseAfterLook(t *testing.T) {
	l := newLeasing(t, nil)
	has := l.inhabited("10.1.0.0/24", leasedSubnet)
	l.do("pool local 10.1.0.0/24")
	for _, id := range []string{"weft-local,10.1.0.0/24", leasedPool} {
		get := func() string {
			t.Helper()
			a, _, ok := strings.Cut(l.do("addr "+id), "/")
			if !ok {
				t.Fatal(a)
			}
			has[a] = true
			return a
		}
		first := get()
		l.restart()
		has = l.inhabited("10.1.0.0/24", leasedSubnet)
		has[first] = true
		for _, after := range []time.Duration{time.Minute, 31 * time.Minute} { // in the first minutes, and when its lease is due
			l.clock = l.clock.Add(after)
			delete(has, first)
			l.run()
			l.releaseOverdue(t.Context())
			second := get()
			l.do("free " + id + " " + first)
			if third := get(); third == second {
				t.Errorf("%s after %s: two containers have %s", id, after, third)
			}
			l.do("free " + id + " " + second)
			delete(has, second)
			l.clock = l.clock.Add(time.Minute)
			l.releaseOverdue(t.Context())
		}
	}
}

// TestNextToAnotherDriver: a network of Docker's own macvlan may share the LAN with one of ours.
// Its containers have no endpoint here, and keep their addresses.
func TestNextToAnotherDriver(t *testing.T) {
	l := newLeasing(t, nil)
	has := l.inhabited(leasedSubnet, "10.1.0.0/24")
	for _, ids := range [][2]string{
		{leasedPool, l.do("pool local " + leasedSubnet + " dhcp=lan0")},
		{l.do("pool local 10.1.0.0/24 sub 10.1.0.0/25"), l.do("pool local 10.1.0.0/24 sub 10.1.0.128/25")},
	} {
		has[strings.TrimSuffix(l.do("addr "+ids[0]), "/24")] = true
		if got := l.do("addr " + ids[1]); strings.HasPrefix(got, "error") {
			t.Error(got)
		}
	}
	used := func() (n uint64) {
		for _, p := range l.Status(t.Context()).Pools {
			n += p.Used + uint64(len(p.Stranded))
		}
		return n
	}
	for range 3 {
		l.clock = l.clock.Add(time.Minute)
		l.releaseOverdue(t.Context())
	}
	l.clock = l.clock.Add(31 * time.Minute)
	l.run()
	if n := used(); n != 4 {
		t.Errorf("%d used or stranded, want 4", n)
	}
	if got, err := l.Execute(t.Context(), Order{Do: "release", Address: netip.MustParseAddr("10.1.0.128")}); err == nil || !strings.Contains(err.Error(), "another driver's network") {
		t.Error(got, err)
	}
}
