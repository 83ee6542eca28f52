package paths

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
)

// Two hosts without a direct path find a relay, another relay when the first dies, and the direct path when it returns.
func TestPathFailsOverBetweenRelaysAndBackToDirect(t *testing.T) {
	x := newSimulation(t, 5)
	x.seconds(60)
	for n, h := range x.hosts {
		if !h.Ways.Empty() || len(x.finders[n].Last().State.Elements) > 0 {
			t.Fatalf("all reach each other, and %s says %+v", h.Name, h.Ways)
		}
	}
	x.cut[pairOf(x.short(0), x.short(1))] = true
	x.expectWithin("a relay for a way that ends", 35, x.reach(0, 1))
	for range 60 {
		x.second()
		if !x.reach(0, 1)() {
			t.Fatal("the relay is given up")
		}
	}
	first := x.relayOf(0, 1)
	if first < 2 || x.relayOf(1, 0) < 2 {
		t.Fatalf("relayed by %d and %d", first, x.relayOf(1, 0))
	}
	x.dead[first] = true
	x.expectWithin("another relay", 5, x.reach(0, 1))

	delete(x.cut, pairOf(x.short(0), x.short(1)))
	x.expectWithin("the direct way", 10, func() bool {
		return x.relayOf(0, 1) < 0 && x.relayOf(1, 0) < 0 && x.hosts[0].Ways.Empty() && x.hosts[1].Ways.Empty()
	})
	x.expectWithin("the end of the relays", 10, func() bool {
		return !slices.ContainsFunc(x.hosts, func(h cluster.EncryptedPeer) bool { return len(h.Ways.Relays) > 0 })
	})
}

func TestHostsThatNeverConnectedAreRelayed(t *testing.T) {
	x := newSimulation(t, 3)
	x.cut[pairOf(x.short(1), x.short(2))] = true
	x.expectWithin("a relay", 9, x.reach(1, 2))
	if d := x.finders[1].Detour(x.hosts[2].Key, nil); d == nil || d.Reason == "" || d.Since.IsZero() {
		t.Errorf("status %+v", d)
	}
}

// Elected relays that do not forward packets are skipped.
func TestRelaysThatDoNotForwardAreSkipped(t *testing.T) {
	x := newSimulation(t, 5)
	relays := []int{2, 3, 4}
	slices.SortFunc(relays, func(a, b int) int {
		return cmp.Compare(rank(x.hosts[a].Key, x.short(0), x.short(1)), rank(x.hosts[b].Key, x.short(0), x.short(1)))
	})
	x.notForwarding[relays[0]], x.notForwarding[relays[1]] = true, true
	x.cut[pairOf(x.short(0), x.short(1))] = true
	x.expectWithin("a relay", 20, x.reach(0, 1))
	clear(x.notForwarding)
	x.expectWithin("the relay that is due", 10, func() bool {
		return x.relayOf(0, 1) == relays[0] && x.relayOf(1, 0) == relays[0] && x.hosts[relays[2]].Ways.Empty()
	})
	if !x.reach(0, 1)() {
		t.Error("not relayed any more")
	}
}

// Only hosts that reach both ends relay, each pair gets two relays, and the number of pairs is limited.
func TestElectionGivesEachPairTwoRelays(t *testing.T) {
	var hosts []cluster.EncryptedPeer
	for n := range 40 {
		hosts = append(hosts, cluster.EncryptedPeer{
			Key: datapath.Key{byte(n + 1)}, Endpoint: wireGuardEndpoint(vtep(n)), Networks: []uint32{1},
		})
	}
	everybody, young := func(cluster.EncryptedPeer) bool { return true }, func(pair) time.Duration { return 0 }
	of := func(n int) []cluster.Relay {
		return relaysFor(hosts[n].Key, slices.Delete(slices.Clone(hosts), n, n+1), 21504, everybody, young)
	}
	hosts[0].Ways.Lacks = []uint64{hosts[1].Key.Short(), 99, hosts[0].Key.Short()}
	offers := 0
	for n := range hosts {
		offers += len(of(n))
	}
	if offers != relaysOfPair {
		t.Errorf("%d hosts relay one pair", offers)
	}
	self := datapath.Key{200}
	for what, change := range map[string]func(h []cluster.EncryptedPeer){
		"no common network": func(h []cluster.EncryptedPeer) { h[0].Networks = []uint32{2} },
		"no direct way":     func(h []cluster.EncryptedPeer) { h[1].Ways.Lacks = []uint64{self.Short()} },
	} {
		two := slices.Clone(hosts[:2])
		if len(relaysFor(self, two, 21504, everybody, young)) != 1 {
			t.Fatal("the only host does not relay")
		}
		change(two)
		if len(relaysFor(self, two, 21504, everybody, young)) != 0 {
			t.Errorf("%s: relayed", what)
		}
	}

	// No pair has a direct path.
	for n := range hosts {
		hosts[n].Ways.Lacks = nil
		for o := range hosts {
			hosts[n].Ways.Lacks = append(hosts[n].Ways.Lacks, hosts[o].Key.Short())
		}
	}
	ports := map[uint16]bool{}
	list := relaysFor(self, hosts, 21504, everybody, young)
	for _, r := range list {
		if ports[r.Port] || r.Port < 21504 || r.Port >= 21504+Ports || r.Port%2 != 0 {
			t.Errorf("port %d", r.Port)
		}
		ports[r.Port] = true
	}
	if len(list) != cluster.MostWays {
		t.Errorf("%d pairs are relayed", len(list))
	}
}

// Hosts behind one router cause no duplicate firewall elements.
func TestRelayRulesHaveNoDuplicates(t *testing.T) {
	r := rules{seen: map[datapath.Element]bool{}}
	b := wireGuardEndpoint(vtep(1))
	for n := range uint16(3) {
		r.direct(netip.AddrPortFrom(vtep(int(n)+2), 21504), netip.AddrPortFrom(b.Addr(), 7957+n))
	}
	keys := map[string]bool{}
	for _, e := range r.state.Elements {
		keys[fmt.Sprint(e.Key())] = true
	}
	if len(keys) != len(r.state.Elements) || len(keys) != 4 {
		t.Errorf("elements %v", r.state.Elements)
	}
}

// If an elected relay does not offer to relay, the other hosts do not all offer at once.
func TestFewHostsOfferToReplaceFailedRelay(t *testing.T) {
	x := newSimulation(t, 40)
	x.cut[pairOf(x.short(0), x.short(1))] = true
	first := 2
	for n := range x.hosts {
		if n >= 2 && rank(x.hosts[n].Key, x.short(0), x.short(1)) < rank(x.hosts[first].Key, x.short(0), x.short(1)) {
			first = n
		}
	}
	x.notForwarding[first] = true
	most, last := 0, 0
	for range 60 {
		x.second()
		last = 0
		for _, h := range x.hosts {
			last += len(h.Ways.Relays)
		}
		most = max(most, last)
	}
	if most > 2*relaysOfPair || last != relaysOfPair {
		t.Errorf("%d hosts offer, in the end %d", most, last)
	}
}

// Two sites of 20 hosts have 400 pairs, and two hosts that reach both sites relay them all.
func TestTwoHostsRelayAllPairsBetweenTwoSites(t *testing.T) {
	const site = 20
	x := newSimulation(t, 2*site+2)
	for a := range site {
		for b := range site {
			x.cut[pairOf(x.short(a), x.short(site+b))] = true
		}
	}
	x.seconds(60)
	for a := range site {
		for b := range site {
			if !x.reach(a, site+b)() {
				t.Errorf("%d and %d are apart", a, site+b)
			}
		}
	}
}
