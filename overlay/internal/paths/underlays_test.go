package paths

import (
	"net/netip"
	"testing"
	"time"
)

// Hosts on two LANs use the first LAN, switch to the second while the first is down, and switch back. They need neither
// a relay nor new advertisements to switch.
func TestPathFailsOverBetweenUnderlays(t *testing.T) {
	first, second := netip.MustParsePrefix("192.0.2.0/24"), netip.MustParsePrefix("198.51.100.0/24")
	x := newSimulation(t, 3)
	for n := range x.hosts {
		x.underlays[n] = []netip.Prefix{first, second}
		x.also[n] = []netip.AddrPort{wireGuardEndpoint(netip.AddrFrom4([4]byte{198, 51, 100, byte(n + 1)}))}
		x.hosts[n].Ways.Also = x.also[n]
	}
	on := func(lan netip.Prefix) func() bool {
		return func() bool {
			there, back := x.states[0][x.hosts[1].Key].Endpoint, x.states[1][x.hosts[0].Key].Endpoint
			return x.reach(0, 1)() && lan.Contains(there.Addr()) && lan.Contains(back.Addr())
		}
	}
	for n := range x.hosts { // the first LAN comes up later
		x.underlays[n] = []netip.Prefix{second}
	}
	x.seconds(30)
	for n := range x.hosts {
		x.underlays[n] = []netip.Prefix{first, second}
	}
	x.expectWithin("the first underlay", 2, on(first))
	x.seconds(5)

	x.unplugged[wireGuardEndpoint(vtep(1))], x.underlays[1] = true, []netip.Prefix{second}
	x.hosts[0].Unreachable, x.hosts[1].Unreachable = true, true // no advertisements arrive
	x.expectWithin("the second one", 2, on(second))
	if lost := x.lost(0, 1, 60) + x.lost(1, 0, 60); lost > 0 {
		t.Errorf("nothing arrives in %d of 120 s", lost)
	}
	delete(x.unplugged, wireGuardEndpoint(vtep(1)))
	x.underlays[1] = []netip.Prefix{first, second}
	x.hosts[0].Unreachable, x.hosts[1].Unreachable = false, false
	x.expectWithin("the first one again", 2, on(first))

	// Simulate a fault between switches, during which the hosts' links stay up.
	x.unplugged[wireGuardEndpoint(vtep(0))], x.unplugged[wireGuardEndpoint(vtep(1))] = true, true
	x.expectWithin("the second one, as nothing comes", int((deadTime+trialTime)/time.Second)+2, on(second))
	for range 60 {
		x.second()
		if x.relayOf(0, 1) >= 0 || x.relayOf(1, 0) >= 0 || !on(second)() {
			t.Fatalf("relayed by %d and %d", x.relayOf(0, 1), x.relayOf(1, 0))
		}
	}
}

// Among the hosts that reach both ends, those with the lowest latency relay, and they stay chosen while latencies vary.
func TestRelaysWithLowestLatencyAreChosen(t *testing.T) {
	x := newSimulation(t, 6)
	for n := range 2 {
		x.rtts[n] = map[string]time.Duration{}
		for o := 2; o < 6; o++ {
			x.rtts[n][id(o)] = 60 * time.Millisecond // this round-trip time is advertised as 64 ms
		}
		x.rtts[n][id(5)] = time.Millisecond / 2
	}
	x.rtts[0][id(3)], x.rtts[1][id(3)], x.rtts[1][id(4)] = 30*time.Millisecond, 100*time.Millisecond, time.Second // the path through host 3 counts as 160 ms
	x.cut[pairOf(x.short(0), x.short(1))] = true
	x.seconds(40)
	if a, b := x.relayOf(0, 1), x.relayOf(1, 0); a != 5 || b != 5 {
		t.Fatalf("relayed by %d and %d", a, b)
	}
	offers := func() (list []int) {
		for n, h := range x.hosts {
			if len(h.Ways.Relays) > 0 {
				list = append(list, n)
			}
		}
		return list
	}
	if got := offers(); len(got) != 2 || got[0] != 2 {
		t.Errorf("%v offer, not 2 and 5", got)
	}
	for n := range 60 {
		x.rtts[0][id(2)] = time.Duration(40+60*(n/10%2)) * time.Millisecond // the round-trip time through host 2 alternates between 128 and 192 ms
		x.second()
		if len(offers()) != 2 || offers()[0] != 2 {
			t.Fatalf("%v offer after %d s", offers(), n)
		}
	}
	if len(x.hosts[2].Ways.Near) > 0 {
		t.Error("a host without need tells its round-trip times")
	}
}

// A preferred link that is up but carries nothing, such as a switch port that does not forward yet, costs a few
// seconds. The hosts fall back to the path that works.
func TestPathFallsBackFromLinkThatCarriesNothing(t *testing.T) {
	first, second := netip.MustParsePrefix("192.0.2.0/24"), netip.MustParsePrefix("198.51.100.0/24")
	for name, c := range map[string]struct {
		who     []int
		stopped bool
	}{"of both": {who: []int{0, 1}}, "of one": {who: []int{1}}, "without the other plugin": {who: []int{0}, stopped: true}} {
		x := newSimulation(t, 3)
		for n := range x.hosts {
			x.underlays[n] = []netip.Prefix{first, second}
			x.also[n] = []netip.AddrPort{wireGuardEndpoint(netip.AddrFrom4([4]byte{198, 51, 100, byte(n + 1)}))}
			x.hosts[n].Ways.Also = x.also[n]
		}
		x.seconds(10)
		for _, n := range c.who {
			x.unplugged[wireGuardEndpoint(vtep(n))], x.underlays[n] = true, []netip.Prefix{second}
		}
		x.seconds(60)
		if at := x.states[0][x.hosts[1].Key].Endpoint; !second.Contains(at.Addr()) || !x.reach(0, 1)() {
			t.Fatalf("a link %s is down: packets go to %s", name, at)
		}
		x.stopped[1], x.hosts[1].Unreachable = c.stopped, c.stopped
		for _, n := range c.who {
			x.underlays[n] = []netip.Prefix{first, second}
		}
		if lost := max(x.lost(0, 1, 120), x.lost(1, 0, 120)); lost > int(probeRotation/probeInterval) {
			t.Errorf("a link %s: nothing arrives in %d of 120 s", name, lost)
		}
		if c.stopped {
			continue
		}
		// The next attempt to use the preferred link succeeds, although the hosts send little traffic.
		for _, n := range c.who {
			x.underlays[n] = []netip.Prefix{second}
		}
		x.every, x.phase[1] = int(Beat/time.Second), 5
		x.seconds(60)
		clear(x.unplugged)
		for _, n := range c.who {
			x.underlays[n] = []netip.Prefix{first, second}
		}
		x.seconds(60)
		for n := range 2 {
			if at := x.states[n][x.hosts[1-n].Key].Endpoint; !first.Contains(at.Addr()) {
				t.Errorf("a link %s works again: packets go to %s", name, at)
			}
		}
	}
}
