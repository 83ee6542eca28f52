package ipam

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weftnet/weft/ipam/options"
	"github.com/weftnet/weft/ipam/space"
)

// These durations mirror those of package allocator.
const (
	awaitTime  = 45 * time.Second
	awaitStart = 2 * time.Minute
)

const leasedSubnet6 = "fd77::/64"

// withEndpoints assigns the given subnets to one network. The returned map holds the addresses of that network's
// endpoints.
func (h *testHost) withEndpoints(subnets ...string) map[string]bool {
	for _, s := range subnets {
		h.hold(s, localID)
	}
	has := map[string]bool{}
	h.networks.Used = func(netip.Prefix) (func(netip.Addr) string, bool) {
		return func(a netip.Addr) string {
			if has[a.String()] {
				return "endpoint e"
			}
			return ""
		}, true
	}
	return has
}

// If an endpoint's IPv6 address is refused, the engine does not release its IPv4 address. weft releases that lease at
// once, and keeps the other leases.
func TestRefusedIPv6AddressReleasesIPv4Lease(t *testing.T) {
	l := newDHCPHost(t, nil)
	has := l.withEndpoints(leasedSubnet, leasedSubnet6)
	id6 := l.do("pool local " + leasedSubnet6)
	first := strings.TrimSuffix(l.addressFor(leasedPool, "", ""), "/24")
	has[first] = true
	l.clock = l.clock.Add(time.Minute)
	l.releaseOverdue(t.Context())
	l.networks.CheckFree = func(_ context.Context, p netip.Prefix, _ netip.Addr) error {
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
		l.clock = l.clock.Add(3 * time.Second) // simulate the pause of the container's restart policy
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

// A swarm node that requests addresses itself releases a task's IPv4 address when the IPv6 address is refused.
func TestRefusedIPv6AddressReleasesIPv4OfSwarmTask(t *testing.T) {
	h := newTestHost(t)
	id4, id6 := h.do("pool local 10.1.0.0/29"), h.do("pool local fd05::/64")
	h.withEndpoints()
	h.hold("10.1.0.0/29", swarmID)
	h.hold("fd05::/64", swarmID)
	h.networks.CheckFree = func(_ context.Context, p netip.Prefix, _ netip.Addr) error {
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

// The endpoints of Docker's own macvlan driver are unknown to weft. A refused IPv6 address still releases the
// container's IPv4 lease. Other leases of that server stay, and so do those on another link.
func TestRefusedIPv6AddressReleasesIPv4OfOtherDriver(t *testing.T) {
	for _, name := range []string{"", "web"} { // engines since 29.0 send the container's name
		l := newDHCPHost(t, nil)
		id6, err := l.createPool(leasedSubnet6, map[string]string{"dhcp": "lan0"})
		if err != nil {
			t.Fatal(err)
		}
		elsewhere, err := l.createPool("fd78::/64", map[string]string{"dhcp": "lan1"})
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
			if got := l.addressFor(id6, name, "fd77::9"); !strings.HasPrefix(got, "error") {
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
		l.addressFor(id6, name, "fd77::9")
		want := uint64(3) // without names, it is unknown which lease belongs to the refused request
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

// An address without an endpoint is freed within a minute, even if the plugin restarted meanwhile. All other addresses
// stay allocated.
func TestAddressWithoutEndpointIsFreedWithinAMinute(t *testing.T) {
	for _, restart := range []bool{false, true} {
		h := newFrozenHost(t)
		id := h.do("pool local 10.1.0.0/24")
		gw := h.do("gw " + id)
		h.do("addr " + id + " 10.1.0.5") // the engine requests an auxiliary address as an explicit address
		inUse := strings.TrimSuffix(h.do("addr "+id), "/24")
		h.do("addr " + id)
		h.do("pool local 10.2.0.0/24") // this pool belongs to a network of another driver
		h.do("addr weft-local,10.2.0.0/24")
		if restart {
			h.restart()
		}
		has := h.withEndpoints("10.1.0.0/24")
		has[inUse], has["10.1.0.5"] = true, true
		one := h.networks.Used
		h.networks.Used = func(p netip.Prefix) (func(netip.Addr) string, bool) {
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
			t.Errorf("restart %v: %d used of %s, 10.1.0.5, %s and the other driver's", restart, n, gw, inUse)
		}
		h.clock = h.clock.Add(awaitStart)
		h.releaseOverdue(t.Context())
		delete(has, inUse) // the address had an endpoint, so the engine will release it
		h.clock = h.clock.Add(time.Hour)
		h.releaseOverdue(t.Context())
		if n := used(); n != 4 {
			t.Errorf("restart %v: %d used, an hour later", restart, n)
		}
		h.leaderAssigns = true
		h.restart()
		h.hold("10.1.0.0/24", swarmID)
		h.hold("10.2.0.0/24", swarmID)
		h.networks.Used = one
		h.clock = h.clock.Add(time.Hour)
		h.releaseOverdue(t.Context())
		if n := used(); n != 4 {
			t.Errorf("restart %v: %d used, in a swarm", restart, n)
		}
	}
}

// The engine releases the address only when the container stops, so no other container may have the address by then.
func TestContainerKeepsAddressAfterLosingItsInterface(t *testing.T) {
	h := newFrozenHost(t)
	id := h.do("pool local 10.1.0.0/24")
	h.do("gw " + id)
	a := netip.MustParseAddr(strings.TrimSuffix(h.do("addr "+id), "/24"))
	h.withEndpoints("10.1.0.0/24")
	h.networks.Lost = func(netip.Prefix) map[netip.Addr]bool { return map[netip.Addr]bool{a: true} }
	for range 3 {
		h.clock = h.clock.Add(time.Minute)
		h.releaseOverdue(t.Context())
	}
	if n := h.Status(t.Context()).Pools[0].Used; n != 2 {
		t.Errorf("%d used, want the gateway and %s", n, a)
	}
}

// An address of a shared pool that gets no endpoint is deleted from etcd, so that other hosts can get it.
func TestSharedAddressWithoutEndpointIsFreed(t *testing.T) {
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
	h.stop() // the loops would race with the change of the clock below
	h.stop = func() {}
	has := h.withEndpoints("10.44.0.0/16")
	has["10.44.0.2"], has["10.44.0.9"] = true, true
	h.now = func() time.Time { return time.Now().Add(awaitTime) }
	for range 2 { // an address is freed after two consecutive checks
		h.releaseOverdue(t.Context())
	}
	if left := strings.Join(inEtcd(t, h.shared), " "); strings.Contains(left, "10.44.0.3") || strings.Count(left, "/addr/") != 3 {
		t.Errorf("left in etcd: %s", left)
	}
}

// If the engine ended a container while the plugin was down, the engine never releases the address. The driver notices
// the missing endpoint some time after its start.
func TestAddressIsFreedIfContainerEndedDuringDowntime(t *testing.T) {
	h := newFrozenHost(t)
	id := h.do("pool local 10.1.0.0/24")
	a := strings.TrimSuffix(h.do("addr "+id), "/24")
	h.restart()
	has := h.withEndpoints("10.1.0.0/24")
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
	delete(has, a) // the address had an endpoint, so the engine will release it
	pass(time.Hour, 1)
}

func TestLeaseWithoutEndpointIsReleasedNotRenewed(t *testing.T) {
	l := newDHCPHost(t, nil)
	has := l.withEndpoints(leasedSubnet)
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

// After a crash, the engine of a swarm node requests another DHCP pool. The leases of the old tasks are released, and
// the lease of another driver's container stays.
func TestLeasesOfOldSwarmTasksAreReleasedAfterCrash(t *testing.T) {
	l := newDHCPHost(t, nil)
	old := netip.MustParsePrefix(l.addressFor(leasedPool, "", ""))
	macvlan := netip.MustParsePrefix(l.addressFor(leasedPool, "", "")).Addr()
	l.restart()
	has := l.withEndpoints()
	l.hold(leasedSubnet, swarmID)
	l.Assigned("lan0", old.Masked(), old.Addr(), "e", options.MAC{}) // the driver reports its endpoints when it starts
	id, err := l.createPool(leasedSubnet, map[string]string{"dhcp": "lan0"})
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

// The engine deletes an endpoint and then releases its address. A check in between must not free the address: the next
// container would get it, and the late release would free it again.
func TestSingleCheckDoesNotFreeAddressBeforeEngineDoes(t *testing.T) {
	l := newDHCPHost(t, nil)
	has := l.withEndpoints("10.1.0.0/24", leasedSubnet)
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
		has = l.withEndpoints("10.1.0.0/24", leasedSubnet)
		has[first] = true
		for _, after := range []time.Duration{time.Minute, 31 * time.Minute} { // check soon after the restart, and when the lease is due for renewal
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

// A network of Docker's own macvlan driver may share the LAN with a weft network. weft knows no endpoints for its
// containers, but they keep their addresses.
func TestAddressesOfAnotherDriverAreNotReclaimed(t *testing.T) {
	l := newDHCPHost(t, nil)
	has := l.withEndpoints(leasedSubnet, "10.1.0.0/24")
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
	got, err := l.Execute(t.Context(), Order{Do: "release", Address: netip.MustParseAddr("10.1.0.128")})
	if err == nil || !strings.Contains(err.Error(), "another driver's network") {
		t.Error(got, err)
	}
}

// An engine that is forced to shut down deletes endpoints without releasing their addresses. It starts each container
// only once, so the address must be free at the first request.
func TestContainerGetsAddressThatEngineNeverReleased(t *testing.T) {
	for _, c := range []struct {
		when     string
		rebooted bool
		after    time.Duration
		running  bool
		want     bool // whether the request gets the earlier address
	}{
		{when: "after a quick reboot", rebooted: true, want: true},
		{when: "after a restart of the engine", after: time.Hour, want: true},
		{when: "while its endpoint may still be created"},
		{when: "while an endpoint has it", rebooted: true, after: time.Minute, running: true},
	} {
		for _, pool := range []string{"weft-local,10.1.0.0/24", "weft-local,fd05::/64", leasedPool} {
			for _, by := range []string{"name", "--ip"} {
				t.Run(c.when+"/"+pool+"/"+by, func(t *testing.T) {
					l := newDHCPHost(t, nil)
					l.clock = time.Now() // the store dates its records itself
					l.withEndpoints("10.1.0.0/24", "fd05::/64", leasedSubnet)
					l.do("pool local 10.1.0.0/24")
					l.do("pool local fd05::/64")
					before := l.addressFor(pool, "web", "")
					address, _, _ := strings.Cut(before, "/")
					l.more = func(config *testConfig) { config.Rebooted = c.rebooted }
					l.clock = l.clock.Add(c.after)
					l.restart()
					l.withEndpoints("10.1.0.0/24", "fd05::/64", leasedSubnet)[address] = c.running
					explicit := ""
					if by == "--ip" {
						explicit = address
					}
					if got := l.addressFor(pool, "web", explicit); (got == before) != c.want {
						t.Errorf("got %s, and had %s before", got, before)
					}
				})
			}
		}
	}
}

// A shared space is read from etcd some time after the plugin's start.
func TestContainerGetsSharedAddressThatEngineNeverReleased(t *testing.T) {
	t.Parallel()
	_, all := newHosts(t, 1)
	expect(t, all, `
		alpha: pool local 10.44.0.0/16 space=blue -> BLUE
		alpha: gw BLUE -> 10.44.0.1/16
		alpha: addr BLUE for web -> 10.44.0.2/16
		alpha: addr BLUE 10.44.0.9 -> 10.44.0.9/16`)
	h := all[0]
	h.hold("10.44.0.0/16", localID)
	h.more = func(c *testConfig) {
		c.Rebooted = true
		c.Used = func(netip.Prefix) (func(netip.Addr) string, bool) {
			return func(netip.Addr) string { return "" }, true
		}
	}
	expect(t, all, `
		alpha: restart
		alpha: addr BLUE for web -> 10.44.0.2/16
		alpha: addr BLUE 10.44.0.9 -> 10.44.0.9/16
		alpha: addr BLUE for web -> 10.44.0.3/16`)
}

// A host of a divided space needs no other host to return an address that its engine never released.
func TestDividedHostReturnsAddressThatEngineNeverReleased(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newSites(t, 2)
		play(t, l, all, div24, `
			alpha: pool local 10.44.0.0/24 space=blue -> P
			beta: pool local 10.44.0.0/24 space=blue -> P
			beta: addr P for web -> 10.44.0.251/24
			beta: addr P 10.44.0.9 -> 10.44.0.9/24
			alpha: off`)
		configure := all[1].more
		all[1].more = func(c *testConfig) {
			configure(c)
			c.Rebooted = true
			c.Used = func(netip.Prefix) (func(netip.Addr) string, bool) {
				return func(netip.Addr) string { return "" }, true
			}
		}
		play(t, l, all, div24, `
			beta: reboot
			beta: addr P for web -> 10.44.0.251/24
			beta: addr P 10.44.0.9 -> 10.44.0.9/24`)
	})
}

// An address with an endpoint stays assigned, even if another container of the network was just refused an address of
// the other IP family.
func TestDualStackRollbackSparesOtherContainers(t *testing.T) {
	h := newFrozenHost(t)
	id4, id6 := h.do("pool local 10.1.0.0/24"), h.do("pool local fd77::/64")
	has := h.withEndpoints("10.1.0.0/24", "fd77::/64")
	a4, _, _ := strings.Cut(h.addressFor(id4, "", ""), "/")
	a6, _, _ := strings.Cut(h.addressFor(id6, "", ""), "/")
	has[a4], has[a6] = true, true
	h.after(time.Second)
	if got := h.do("addr " + id4 + " " + a4); !strings.HasPrefix(got, "error") {
		t.Fatal(got)
	}
	for _, line := range []string{"addr " + id4 + " " + a4, "addr " + id6 + " " + a6} {
		if got := h.do(line); !strings.Contains(got, "in use") {
			t.Errorf("%s: %s, but its container runs", line, got)
		}
	}
}
