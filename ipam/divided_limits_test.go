package ipam

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go4.org/netipx"

	"github.com/weftnet/weft/ipam/internal/blocks"
	"github.com/weftnet/weft/ipam/space"
)

// keyOf returns the pool of an ID.
func keyOf(tb testing.TB, pool string) space.Pool {
	tb.Helper()
	id, err := space.Parse(pool)
	if err != nil {
		tb.Fatal(err)
	}
	return id.Pool
}

// blocksOf returns the block map of a pool, as this host knows it.
func (s *site) blocksOf(pool string) blocks.Map { return s.divided.Ledger(keyOf(s.tb, pool)).Map() }

// ledgerRecord mirrors the stored record of a divided pool, and peerRequest mirrors the request of another host.
type (
	ledgerRecord struct {
		Version      int
		Left, Shared bool
		Map          blocks.Map
	}
	peerRequest struct {
		Pool, Name string
		Map        *blocks.Map  `json:",omitempty"`
		Want       netip.Addr   `json:",omitzero"`
		Most       uint64       `json:",omitempty"`
		Sub        netip.Prefix `json:",omitzero"`
		Kept       bool         `json:",omitempty"`
	}
)

const ledgerKeys = "ipam/blocks/"

// A host rejects a message that would make its block map too large for its own next request.
func TestDividedSpaceRejectsOversizedBlockMap(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newSites(t, 2)
		play(t, l, all, div24, `
			alpha: pool local 10.44.0.0/24 space=blue -> P
			beta: pool local 10.44.0.0/24 space=blue -> P`)
		m := all[0].blocksOf(div24)
		a := m.Blocks[0].From
		m.Blocks, m.Names = nil, map[string]string{}
		for n := range 200 {
			id := strings.Repeat("<", 200) + string(rune('a'+n%26)) + string(rune('a'+n/26)) // JSON writes < as 6 bytes
			m.Blocks, m.Names[id] = append(m.Blocks, blocks.Block{From: a, Host: id, Version: 9}), id
			a = a.Next()
		}
		var b strings.Builder
		e := json.NewEncoder(&b)
		e.SetEscapeHTML(false)
		if err := e.Encode(peerRequest{Pool: div24, Name: "beta", Map: &m}); err != nil || b.Len() > 256<<10 {
			t.Fatalf("%d bytes: %v", b.Len(), err)
		}
		if got := string(all[0].Answer(t.Context(), "id-beta", []byte(b.String()))); !strings.Contains(got, "fit into a request") {
			t.Errorf("answered %.200s", got)
		}
		play(t, l, all, div24, `
			alpha: addr P -> 10.44.0.1/24
			beta: addr P -> 10.44.0.251/24`)
	})
}

// An existing network keeps working, whatever another host responds.
func TestDividedSpaceSurvivesInvalidPeerResponses(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newSites(t, 3)
		play(t, l, all, div24, `
			alpha: pool local 10.44.0.0/24 space=blue -> P`)
		for _, answer := range []string{
			"x", "null", `{"Over":true}`, `{"Map":{}}`, `{"Over":true,"Map":{}}`, `{"Waits":true,"Map":{}}`, `{"Refused":"\u001b[2J"}`,
		} {
			l.set(func() { all[1].port.answer = func(context.Context, string, []byte) []byte { return []byte(answer) } })
			all[0].again()
			if got := all[0].do("addr " + div24); !strings.HasPrefix(got, "10.44.0.") {
				t.Errorf("after %s: %s", answer, got)
			}
			if got := all[2].do("pool local 10.45.0.0/24 space=blue"); strings.Contains(got, "\x1b") {
				t.Errorf("after %s: %q", answer, got)
			}
			all[2].do("unpool blocks=blue,10.45.0.0/24")
		}
	})
}

// The scattered single addresses of one host leave enough room in the block map for hosts that join later.
func TestDividedSpaceLimitsBlockFragmentation(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newSites(t, 3)
		play(t, l, all, div6, `
			alpha: pool local fd44::/64 space=blue -> P
			beta: pool local fd44::/64 space=blue -> P`)
		promptly(t, "both know the same", func() bool { return reflect.DeepEqual(all[0].blocksOf(div6), all[1].blocksOf(div6)) })
		m := all[0].blocksOf(div6)
		for a := netip.MustParseAddr("fd44::1000"); len(m.Blocks) <= blocks.MaxBlocks*3/4; a = a.Next().Next() {
			var err error
			if m, err = m.Give("id-alpha", "id-beta", "beta", netipx.IPRangeFrom(a, a)); err != nil {
				t.Fatal(err)
			}
		}
		b, err := json.Marshal(peerRequest{Pool: div6, Name: "beta", Map: &m})
		if err != nil {
			t.Fatal(err)
		}
		all[0].Answer(t.Context(), "id-beta", b)
		play(t, l, all, div6, `
			alpha: addr P fd44::fff -> fd44::fff/64
			beta: addr P fd44::9 -> error: …host alpha gives no single addresses: the space is divided into too many blocks; choose another address, or create the network on this host again, with an --ip-range around…
			gamma: pool local fd44::/64 space=blue -> P
			gamma: addr P -> …/64
			beta: addr P -> …/64
			beta: unpool P -> ok
			beta: pool local fd44::/64 sub fd44::/120 space=blue -> blocks=blue,fd44::/64,fd44::/120`)
		for n := range 200 {
			a := fmt.Sprintf("fd44::%x", 1+n)
			if got := all[1].do("addr " + div6 + ",fd44::/120 " + a); got != a+"/64" {
				t.Fatalf("%s: %s", a, got)
			}
		}
	})
}

// While all other hosts hang, a host whose blocks are full still has time to assign the address of a generated name.
func TestDividedHostUsesBoundAddressWhenAllPeersHang(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newSites(t, 3)
		all[1].hello = 0 // 0 selects the default wait time
		play(t, l, all, div24, `
			beta: again
			alpha: pool local 10.44.0.0/24 space=blue -> P
			beta: pool local 10.44.0.0/24 space=blue -> P
			gamma: pool local 10.44.0.0/24 space=blue -> P
			beta: addr P for eager_turing -> 10.44.0.251/24
			beta: addr P -> 10.44.0.252/24
			beta: addr P -> 10.44.0.253/24
			beta: addr P -> 10.44.0.254/24
			beta: free P 10.44.0.251 -> ok`)
		time.Sleep(2 * time.Minute) // beta learns that gamma has addresses
		hang := func(ctx context.Context, _ string, _ []byte) []byte { <-ctx.Done(); return nil }
		l.set(func() { all[0].port.answer, all[2].port.answer = hang, hang })
		play(t, l, all, div24, `
			beta: addr P -> 10.44.0.251/24`)
	})
}

func TestDividedHostTriesUnresponsivePeerLast(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newSites(t, 3)
		play(t, l, all, div24, `
			alpha: pool local 10.44.0.0/24 space=blue -> P
			beta: pool local 10.44.0.0/24 space=blue -> P
			gamma: pool local 10.44.0.0/24 space=blue -> P
			gamma: addr P -> 10.44.0.247/24
			beta: addr P -> 10.44.0.251/24
			beta: addr P -> 10.44.0.252/24
			beta: addr P -> 10.44.0.253/24
			beta: addr P -> 10.44.0.254/24`)
		var asked atomic.Int32
		l.set(func() {
			all[0].port.answer = func(_ context.Context, _ string, b []byte) []byte {
				var q peerRequest
				if json.Unmarshal(b, &q) == nil && q.Most > 0 {
					asked.Add(1)
				}
				return nil
			}
		})
		play(t, l, all, div24, `
			beta: addr P -> …/24
			beta: addr P -> …/24
			beta: addr P -> …/24`)
		if n := asked.Load(); n != 1 {
			t.Errorf("the host that hangs was asked %d times, want 1", n)
		}
	})
}

// Two hosts take over the blocks of the same host concurrently.
func TestDividedConcurrentTakeoversDuplicateNoAddress(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for range 5 {
			l, all := newSites(t, 3)
			play(t, l, all, div24, `
				alpha: pool local 10.44.0.0/24 space=blue -> P
				beta: pool local 10.44.0.0/24 space=blue -> P
				gamma: pool local 10.44.0.0/24 space=blue -> P
				gamma: addr P -> 10.44.0.247/24
				beta: addr P -> 10.44.0.251/24
				alpha: off`)
			var g sync.WaitGroup
			for _, s := range all[1:] {
				g.Go(func() {
					s.do("takeover blue alpha --force")
					s.do("addr " + div24 + " 10.44.0.9")
				})
			}
			g.Wait()
			checkOwnership(t, all[1:], div24)
		}
	})
}

// A reinstalled host has the same name as the host that it replaces, but a new ID.
func TestDividedTakeoverTellsReinstalledHostFromOldOne(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newSites(t, 2)
		play(t, l, all, div24, `
			alpha: pool local 10.44.0.0/24 space=blue -> P
			beta: pool local 10.44.0.0/24 space=blue -> P
			beta: addr P -> 10.44.0.251/24
			beta: off`)
		l.set(func() { all[1].port.id = "id-new" })
		if err := os.Remove(all[1].path); err != nil {
			t.Fatal(err)
		}
		play(t, l, all, div24, `
			beta: on
			beta: pool local 10.44.0.0/24 space=blue -> P
			beta: addr P -> 10.44.0.247/24
			alpha: takeover blue beta --force -> this host has taken over from host beta: 4 addresses of pool 10.44.0.0/24, space blue
			alpha: addr P 10.44.0.251 -> 10.44.0.251/24
			alpha: takeover blue beta --force -> error: host beta answers; …`)
		checkOwnership(t, all, div24)
	})
}

// A host that was cut off learns at once that others have taken over its blocks, although it got no request for an
// address meanwhile.
func TestDividedHostLearnsOfTakeoverOnReconnect(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newSites(t, 2)
		play(t, l, all, div24, `
			alpha: pool local 10.44.0.0/24 space=blue -> P
			beta: pool local 10.44.0.0/24 space=blue -> P
			alpha: addr P -> 10.44.0.1/24
			beta: addr P -> 10.44.0.251/24
			part: alpha`)
		looks := l.looks.Load() // both hosts list their peers once a second
		promptly(t, "alpha notices", func() bool { return l.looks.Load() > looks+4 })
		play(t, l, all, div24, `
			beta: takeover blue alpha --force -> …
			beta: addr P 10.44.0.2 -> 10.44.0.2/24
			part:
			alpha: addr P 10.44.0.2 -> error: …host beta uses it
			alpha: addr P -> …/24`)
	})
}

// While a host waits for its first addresses, the other hosts know that it has the network, so none of them changes the
// options.
func TestDividedJoiningHostAlreadyCountsAsUser(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newSites(t, 2)
		play(t, l, all, div24, "alpha: pool local 10.44.0.0/24 space=blue -> P")
		var told string
		l.set(func() {
			all[0].port.answer = func(ctx context.Context, from string, b []byte) []byte {
				var q peerRequest
				if json.Unmarshal(b, &q) == nil && q.Most > 0 {
					told = string(all[1].Answer(ctx, "id-gamma", []byte(`{"Pool":"`+div24+`"}`)))
				}
				return all[0].Answer(ctx, from, b)
			}
		})
		play(t, l, all, div24, "beta: pool local 10.44.0.0/24 space=blue -> P")
		if !strings.Contains(told, `"Uses":true`) {
			t.Errorf("beta told %s", told)
		}
	})
}

// A host reconnects, and the first requests after that are lost in both directions. The host still assigns no address
// that its peer has taken over.
func TestDividedHostRespectsTakeoverDespiteLostMessages(t *testing.T) {
	t.Parallel()
	for name, alone := range map[string]string{"ran on": "addr P 10.44.0.8 -> 10.44.0.8/24", "was restarted": "again"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l, all := newSites(t, 2)
				play(t, l, all, div24, `
					alpha: pool local 10.44.0.0/24 space=blue -> P
					beta: pool local 10.44.0.0/24 space=blue -> P
					part: alpha
					alpha: `+alone+`
					alpha: addr P 10.44.0.9 -> 10.44.0.9/24`)
				looks := l.looks.Load() // both hosts list their peers once a second
				promptly(t, "both notice", func() bool { return l.looks.Load() > looks+4 })
				play(t, l, all, div24, `
					beta: takeover blue alpha --force -> …
					beta: addr P 10.44.0.2 -> 10.44.0.2/24`)
				var tried sync.Map
				l.set(func() { l.lost = func(from string, _ bool) bool { tried.Store(from, true); return true } })
				l.partition()
				promptly(t, "both have asked", func() bool {
					_, a := tried.Load("alpha")
					_, b := tried.Load("beta")
					return a && b
				})
				time.Sleep(100 * time.Millisecond) // wait until both requests have failed
				l.set(func() { l.lost = nil })
				play(t, l, all, div24, `
					alpha: addr P 10.44.0.2 -> error: …host beta uses it`)
			})
		})
	}
}

// If two spaces have the same name, the space that all its hosts have left is replaced.
func TestDividedAbandonedSpaceYieldsToLiveNamesake(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newSites(t, 3)
		play(t, l, all, div24, `
			part: alpha
			alpha: pool local 10.44.0.0/24 space=blue space.first=true -> P
			beta: pool local 10.44.0.0/24 space=blue space.first=true -> P
			gamma: pool local 10.44.0.0/24 space=blue -> P
			gamma: addr P -> …/24
			part:
			beta: unpool P -> ok
			gamma: unpool P -> ok`)
		for _, s := range all[1:] {
			promptly(t, s.name+" joins the other space", func() bool { return s.do("pool local 10.44.0.0/24 space=blue") == div24 })
		}
		play(t, l, all, div24, `
			alpha: addr P 10.44.0.1 -> 10.44.0.1/24
			beta: addr P 10.44.0.1 -> error: …host alpha uses it
			gamma: addr P 10.44.0.1 -> error: …host alpha uses it
			gamma: addr P -> …/24`)
	})
}

// If the only host that could confirm a host's block map is missing, the user can confirm it with a takeover.
func TestDividedLastHostConfirmsOwnBlocksByTakeover(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newSites(t, 2)
		play(t, l, all, div24, `
			alpha: pool local 10.44.0.0/24 space=blue -> P
			beta: pool local 10.44.0.0/24 space=blue -> P
			beta: unpool P -> ok`)
		promptly(t, "alpha has all addresses", func() bool { return blocks.Size(all[0].blocksOf(div24).Of("id-alpha")) == 254 })
		all[1].off()
		if err := os.Remove(all[1].path); err != nil {
			t.Fatal(err)
		}
		play(t, l, all, div24, `
			alpha: reboot
			alpha: addr P -> error: …start a host that had this network, or, if it will never return, run `+"`weft address takeover alpha`"+`
			alpha: takeover blue alpha beta --force -> this host has taken over from host alpha and beta: 254 addresses of pool 10.44.0.0/24, space blue
			alpha: addr P -> 10.44.0.1/24
			beta: on
			beta: pool local 10.44.0.0/24 space=blue -> P
			beta: addr P 10.44.0.1 -> error: …host alpha uses it`)
	})
}

func TestDividedFirstHostCreatesNetworksConcurrently(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newSites(t, 2)
		l.partition("alpha")
		var g sync.WaitGroup
		for _, p := range []string{"10.44.0.0/24", "10.45.0.0/24", "10.46.0.0/24", "10.47.0.0/24"} {
			g.Go(func() {
				if got := all[0].do("pool local " + p + " space=blue space.first=true"); got != "blocks=blue,"+p {
					t.Error(got)
				}
			})
		}
		g.Wait()
	})
}

// A host with a new disk, whose engine still has the network, does not create a second space, although it no longer
// knows the host that has the first space.
func TestDividedHostWithEmptyDiskCreatesNoSecondSpace(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newSites(t, 3)
		play(t, l, all, div24, `
			alpha: pool local 10.44.0.0/24 space=blue -> P
			beta: pool local 10.44.0.0/24 space=blue -> P
			beta: addr P -> …/24
			alpha: off`)
		beta := all[1].port
		l.set(func() { delete(l.hosts, "beta") })
		if err := os.Remove(all[0].path); err != nil {
			t.Fatal(err)
		}
		play(t, l, all, div24, `
			alpha: on
			alpha: addr P -> error: …lost its record of the space…`)
		l.set(func() { l.hosts["beta"] = beta })
		play(t, l, all, div24, `
			alpha: addr P -> …/24`)
		checkOwnership(t, all, div24)
	})
}

// Hosts whose spaces or subnets conflict report that as soon as they reach each other, until one of them recreates its
// network.
func TestDividedStatusWarnsOfConflictingSpaces(t *testing.T) {
	t.Parallel()
	warning := func(s *site) string { p := s.Status(t.Context()).Pools[0]; return p.Warning + ": " + p.Remedy }
	for name, c := range map[string]struct{ subnet, alpha, beta string }{
		"two spaces": {
			"10.44.0.0/24", "host beta has another space with the same name: remove its network there, and create it again",
			"host alpha has another space with the same name: remove its network there, and create it again",
		},
		"two subnets": {
			"10.44.0.0/16", "host beta has subnet 10.44.0.0/16 in this space, which overlaps: set the same --subnet on every host, or choose another space",
			"host alpha has subnet 10.44.0.0/24 in this space, which overlaps: set the same --subnet on every host, or choose another space",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l, all := newSites(t, 2)
				play(t, l, all, div24, `
					part: alpha
					alpha: pool local 10.44.0.0/24 space=blue space.first=true -> P
					beta: pool local `+c.subnet+` space=blue space.first=true -> blocks=blue,`+c.subnet+`
					part:`)
				promptly(t, "alpha shows it", func() bool { return warning(all[0]) == c.alpha })
				promptly(t, "beta shows it", func() bool { return warning(all[1]) == c.beta })
				play(t, l, all, div24, `
					beta: unpool blocks=blue,`+c.subnet+` -> ok
					beta: pool local 10.44.0.0/24 space=blue -> P`)
				for _, s := range all {
					promptly(t, s.name+" shows it no longer", func() bool { return warning(s) == ": " })
				}
			})
		})
	}
}
