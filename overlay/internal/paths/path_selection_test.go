package paths

import (
	"net/netip"
	"slices"
	"testing"
	"time"
)

// After an outage between all hosts ends, the hosts stop advertising missing paths.
func TestMissingPathsAreWithdrawnAfterOutage(t *testing.T) {
	for _, count := range []int{2, 4} {
		x := newSimulation(t, count)
		x.seconds(60)
		x.partition(true)
		x.seconds(40)
		x.partition(false)
		x.seconds(60)
		for n, h := range x.hosts {
			if !h.Ways.Empty() || x.finders[n].Busy(x.now) {
				t.Errorf("%d hosts: %s says %+v", count, h.Name, h.Ways)
			}
		}
	}
}

// However their packets are timed, both hosts find the direct path when it opens, and stay on it.
func TestBothHostsReturnToDirectPath(t *testing.T) {
	const beat = int(Beat / time.Second)
	for phases := range beat * beat {
		x := newSimulation(t, 3)
		x.every, x.phase[0], x.phase[1] = beat, phases%beat, phases/beat
		x.cut[pairOf(x.short(0), x.short(1))] = true
		x.seconds(60)
		if x.relayOf(0, 1) != 2 || x.relayOf(1, 0) != 2 {
			t.Fatalf("phases %v: relayed by %d and %d", x.phase, x.relayOf(0, 1), x.relayOf(1, 0))
		}
		x.cut[pairOf(x.short(0), x.short(1))] = false
		x.seconds(15)
		for range 60 {
			x.second()
			if x.relayOf(0, 1) >= 0 || x.relayOf(1, 0) >= 0 {
				t.Errorf("phases %v: relayed by %d and %d", x.phase, x.relayOf(0, 1), x.relayOf(1, 0))
				break
			}
		}
	}
}

// A host that switches to the direct path keeps the firewall rules for its probes as long as it may switch back.
func TestProbeRulesOutlastSwitchToDirectPath(t *testing.T) {
	x := newSimulation(t, 3)
	x.cut[pairOf(x.short(0), x.short(1))] = true
	x.seconds(60)
	x.cut[pairOf(x.short(0), x.short(1))] = false
	x.expectWithin("the direct way", 10, func() bool { return x.relayOf(0, 1) < 0 && x.relayOf(1, 0) < 0 })
	if got := len(x.rules[0].Elements); got != 2 {
		t.Errorf("%d elements", got)
	}
	x.seconds(int(probeRotation/time.Second) + 1)
	if len(x.rules[0].Elements) > 0 {
		t.Errorf("left: %v", x.rules[0].Elements)
	}
}

// A relay that sends from a second address is recognized by its port.
func TestMultihomedRelayIsRecognizedByPort(t *testing.T) {
	x := newSimulation(t, 4)
	x.multihomedRelays = true
	x.cut[pairOf(x.short(0), x.short(1))] = true
	x.expectWithin("a relay", 10, x.reach(0, 1))
	if lost := x.lost(0, 1, 300) + x.lost(1, 0, 300); lost > 0 {
		t.Errorf("nothing arrives in %d of 600 s", lost)
	}
}

// A host without any path is not shown as reached directly.
func TestHostWithoutPathIsNotShownAsDirect(t *testing.T) {
	x := newSimulation(t, 2)
	x.partition(true)
	x.seconds(60)
	if d := x.finders[0].Detour(x.hosts[1].Key, nil); d == nil || d.By != "" || d.Reason == "" {
		t.Errorf("status %+v", d)
	}
}

// Containers stay relayed while the plugin of their host or of the relay is stopped.
func TestRelayingContinuesWhilePluginIsStopped(t *testing.T) {
	x := newSimulation(t, 3)
	x.cut[pairOf(x.short(0), x.short(1))] = true
	x.expectWithin("a relay", 10, x.reach(0, 1))
	x.seconds(60)
	x.stopped[1], x.hosts[1].Unreachable = true, true
	if lost := x.lost(0, 1, 120) + x.lost(1, 0, 120); lost > 0 {
		t.Errorf("without the plugin of a relayed host, nothing arrives in %d of 240 s", lost)
	}
	x.stopped[1], x.hosts[1].Unreachable = false, false
	x.seconds(60)

	// The relay's restarted process has heard from no host yet, and must still keep the relay rules.
	before := x.finders[2].Last().State.Elements
	x.finders[2] = &Finder{}
	x.hosts[0].Unreachable, x.hosts[1].Unreachable = true, true
	x.second()
	if after := x.finders[2].Last().State.Elements; len(before) == 0 || !slices.Equal(before, after) {
		t.Errorf("%v before, %v after", before, after)
	}
}

// If packets pass in one direction only, probing for the direct path loses few packets.
func TestProbingOneWayPathLosesFewPackets(t *testing.T) {
	x := newSimulation(t, 4)
	x.oneWayLoss[[2]int{0, 1}] = true
	x.seconds(600)
	if lost := x.lost(0, 1, 1800); lost > 180 {
		t.Errorf("nothing arrives in %d of 1800 s", lost)
	}
	clear(x.oneWayLoss)
	x.expectWithin("the direct way", int(maxProbeInterval/time.Second)+10, func() bool { return x.relayOf(0, 1) < 0 && x.relayOf(1, 0) < 0 })
}

// A dead host is not checked every second, whether it was relayed or not, and not by relays either.
func TestDeadHostsAreNotPolledEverySecond(t *testing.T) {
	x := newSimulation(t, 5)
	x.cut[pairOf(x.short(0), x.short(1))] = true
	x.expectWithin("a relay", 10, x.reach(0, 1))
	x.dead[1], x.hosts[1].Unreachable = true, true
	x.seconds(60)
	for n, w := range x.finders {
		if n != 1 && w.Busy(x.now) {
			t.Errorf("%s still looks every second", x.hosts[n].Name)
		}
	}
}

// Handlers of engine requests can read this host's last result while a kernel query is in progress.
func TestLastResultIsReadableDuringKernelQuery(t *testing.T) {
	x := newSimulation(t, 3)
	x.cut[pairOf(x.short(0), x.short(1))] = true
	x.expectWithin("a relay", 10, x.reach(0, 1))
	asked := 0
	x.finders[2].Relay(x.hosts[2].Key, x.hosts[:2], FirstPort(7957), Host{Facing: func(a netip.Addr) netip.Addr { return a }, Forwards: func(bool) bool {
		asked++
		if len(x.finders[2].Last().Advertised.Relays) != 1 {
			t.Error("nothing is told meanwhile")
		}
		return true
	}}, x.now)
	if asked == 0 {
		t.Error("the kernel was not asked")
	}
}

// Two relayed hosts whose plugins restart together stay relayed.
func TestRelayedHostsStayRelayedAfterRestart(t *testing.T) {
	x := newSimulation(t, 3)
	x.cut[pairOf(x.short(0), x.short(1))] = true
	x.expectWithin("a relay", 10, x.reach(0, 1))
	x.seconds(60)
	for n := range 2 {
		x.finders[n] = &Finder{}
	}
	for n := range x.hosts { // the restarted processes have heard from no host yet
		x.hosts[n].Unreachable = true
	}
	x.second()
	for n := range x.hosts {
		x.hosts[n].Unreachable = false
	}
	if lost := x.lost(0, 1, 60) + x.lost(1, 0, 60); lost > 0 {
		t.Errorf("nothing arrives in %d of 120 s", lost)
	}
}
