package ipam

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weftnet/weft/internal/store"
)

// startUntilRefused starts containers with new names, and returns how many got an address.
func (s *site) startUntilRefused(pool string) int {
	const limit = 256
	for n := range limit {
		if strings.HasPrefix(s.do(fmt.Sprintf("addr %s for %s-%d", pool, s.name, n)), "error") {
			return n
		}
	}
	return limit
}

func TestDividedShareFitsPoolAndNumberOfHosts(t *testing.T) {
	for _, c := range []struct {
		subnet      string
		hosts, want int
	}{
		{"10.44.0.0/24", 2, 64},
		{"10.44.0.0/24", 3, 42},
		{"10.44.0.0/26", 2, 16},
		{"10.44.0.0/28", 3, 4},
		{"10.44.0.0/24 sub 10.44.0.64/26", 2, 16},
	} {
		t.Run(fmt.Sprint(c.subnet, " on ", c.hosts), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, all := newSitesAmong(t, c.hosts, 0)
				var pool string
				for _, s := range all {
					pool = s.do("pool local " + c.subnet + " space=blue")
				}
				for _, s := range all[:c.hosts-1] {
					s.off()
				}
				if got := all[c.hosts-1].startUntilRefused(pool); got != c.want {
					t.Errorf("%d containers start while the other hosts are off, want %d", got, c.want)
				}
			})
		})
	}
}

func TestDividedShareOfEarlierReleaseIsToppedUpAroundBoundAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, all := newSitesAmong(t, 2, 0)
		alpha, beta := all[0], all[1]
		alpha.do("pool local 10.44.0.0/24 space=blue")
		request, err := json.Marshal(map[string]any{"Pool": div24, "Name": "beta", "Most": 4}) // as 1.0.0 sends it
		must(t, err)
		alpha.Answer(t.Context(), beta.port.id, request)
		play(t, l, all, div24, `
			alpha: addr P 10.44.0.240 -> 10.44.0.240/24
			alpha: free P 10.44.0.240 -> ok
			beta: pool local 10.44.0.0/24 space=blue -> P`)
		// The top-up runs in the background, so web's address may be from either part of the share.
		web, err := netip.ParsePrefix(beta.do("addr " + div24 + " for web"))
		must(t, err)
		time.Sleep(10 * time.Minute)
		play(t, l, all, div24, `
			part: beta
			alpha: addr P 10.44.0.240 -> 10.44.0.240/24
			beta: free P `+web.Addr().String()+` -> ok
			beta: addr P for web -> `+web.String())
		if got := beta.startUntilRefused(div24); got != 63 {
			t.Errorf("%d more containers start without the first host, want 63", got)
		}
		checkOwnership(t, all, div24)
	})
}

func TestDividedShareLeavesOwnerTheAddressesOfItsRemovedNetwork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, all := newSitesAmong(t, 2, 0)
		play(t, l, all, div24, `
			alpha: pool local 10.44.0.0/24 space=blue -> P
			alpha: addr P 10.44.0.200 for db -> 10.44.0.200/24
			alpha: free P 10.44.0.200 -> ok
			alpha: unpool P -> ok
			alpha: pool local 10.44.0.0/24 space=blue -> P
			beta: pool local 10.44.0.0/24 space=blue -> P
			part: beta
			alpha: addr P for db -> 10.44.0.200/24`)
	})
}

const div29 = "blocks=blue,10.44.0.0/29"

// The last free address moves to a host that has just reported none to spare. The host that needs the address sends
// that host a second request.
func TestDividedHostRetriesPeerThatGainedABlock(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newSites(t, 3)
		alpha, beta := all[0], all[1]
		play(t, l, all, div29, `
			alpha: pool local 10.44.0.0/29 space=blue -> P
			beta: pool local 10.44.0.0/29 space=blue -> P
			beta: addr P -> 10.44.0.4/29
			beta: addr P -> 10.44.0.5/29
			beta: addr P -> 10.44.0.6/29
			gamma: pool local 10.44.0.0/29 space=blue -> P
			gamma: addr P -> 10.44.0.2/29
			gamma: addr P -> 10.44.0.3/29`)
		time.Sleep(2 * time.Minute) // beta learns that gamma has more addresses than alpha, and so tries gamma first
		l.set(func() {
			alpha.port.answer = func(ctx context.Context, from string, b []byte) []byte {
				var q peerRequest
				if json.Unmarshal(b, &q) == nil && q.Most > 0 {
					play(t, l, all, div29, `
						gamma: addr P 10.44.0.1 -> 10.44.0.1/29
						gamma: free P 10.44.0.1 -> ok`)
				}
				return alpha.Answer(ctx, from, b)
			}
		})
		if err := beta.divided.Ledger(keyOf(t, div29)).More(t.Context(), netip.Prefix{}, true); err != nil {
			t.Error(err)
		}
	})
}

// A leaving host hands its addresses to beta just after beta has found none of its own free. Beta assigns one of them,
// although no host has more to give.
func TestDividedHostUsesBlockThatArrivesAfterSearch(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newSites(t, 2)
		beta := all[1]
		var lookups atomic.Int32 // the number of calls of Used that remain until alpha leaves
		configure := beta.more
		beta.more = func(c *testConfig) {
			configure(c)
			used := c.Used
			c.Used = func(p netip.Prefix) (func(netip.Addr) string, bool) {
				if lookups.Add(-1) == 0 {
					play(t, l, all, div29, "alpha: unpool P -> ok")
					time.Sleep(2 * time.Second) // alpha hands over its blocks
				}
				return used(p)
			}
		}
		play(t, l, all, div29, `
			beta: again
			alpha: pool local 10.44.0.0/29 space=blue -> P
			beta: pool local 10.44.0.0/29 space=blue -> P
			alpha: addr P -> 10.44.0.1/29
			alpha: addr P -> 10.44.0.2/29
			alpha: addr P -> 10.44.0.3/29
			beta: addr P -> 10.44.0.4/29
			beta: addr P -> 10.44.0.5/29
			beta: addr P -> 10.44.0.6/29`)
		time.Sleep(2500 * time.Millisecond) // the sleep ends between two runs of the loops
		// A request searches a full pool twice for addresses without an endpoint, and then queries the other hosts a
		// last time.
		lookups.Store(2)
		play(t, l, all, div29, "beta: addr P -> 10.44.0.1/29")
	})
}

// slowLedger is a disk that delays writes of ledgers until the test allows them.
type slowLedger struct {
	recordStore
	may *atomic.Pointer[chan struct{}] // writes wait until the channel is closed, unless it is nil
}

func (s slowLedger) Write(ctx context.Context, w store.Batch) (uint64, error) {
	if may := s.may.Load(); may != nil && len(w.Set) > 0 && strings.HasPrefix(w.Set[0].Key, ledgerKeys) {
		<-*may
	}
	return s.recordStore.Write(ctx, w)
}

// Beta takes over from alpha and gamma. A delayed message from gamma shows addresses that beta did not know gamma had.
// Beta gets them too, whether the message arrives during the takeover or afterwards.
func TestDividedTakeoverIncludesBlocksLearnedLate(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		gamma  string // the call that gamma makes before beta's takeover
		during bool
	}{
		"a gift, during":     {"addr P 10.44.0.9 -> 10.44.0.9/24", true},
		"a gift, after":      {"addr P 10.44.0.9 -> 10.44.0.9/24", false},
		"a takeover, during": {"takeover blue alpha --force -> …", true},
		"a takeover, after":  {"takeover blue alpha --force -> …", false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l, all := newSites(t, 3)
				beta, gamma := all[1], all[2]
				var may atomic.Pointer[chan struct{}]
				beta.wrap = func(r recordStore) recordStore { return slowLedger{r, &may} }
				beta.again()
				play(t, l, all, div24, `
					alpha: pool local 10.44.0.0/24 space=blue -> P
					beta: pool local 10.44.0.0/24 space=blue -> P
					gamma: pool local 10.44.0.0/24 space=blue -> P`)
				if strings.HasPrefix(c.gamma, "takeover") {
					all[0].off()
				}
				l.set(func() { // beta responds, but ignores the block maps that it receives
					beta.port.answer = func(ctx context.Context, from string, b []byte) []byte {
						var q peerRequest
						if err := json.Unmarshal(b, &q); err != nil {
							t.Error(err)
						}
						q.Map = nil
						if b, err := json.Marshal(q); err == nil {
							return beta.Answer(ctx, from, b)
						}
						return nil
					}
				})
				play(t, l, all, div24, "gamma: "+c.gamma)
				m := gamma.blocksOf(div24)
				news, err := json.Marshal(peerRequest{Pool: div24, Name: "gamma", Map: &m})
				if err != nil {
					t.Fatal(err)
				}
				all[0].off()
				gamma.off()
				written := make(chan struct{})
				if c.during {
					may.Store(&written)
					go beta.Answer(t.Context(), "id-gamma", news)
					synctest.Wait()
				}
				done := make(chan string, 1)
				go func() { done <- beta.do("takeover blue alpha gamma --force") }()
				synctest.Wait()
				close(written)
				if got := <-done; !strings.HasPrefix(got, "this host has taken over") {
					t.Fatal(got)
				}
				beta.Answer(t.Context(), "id-gamma", news)
				play(t, l, all, div24, `
					beta: addr P 10.44.0.9 -> 10.44.0.9/24
					beta: addr P 10.44.0.8 -> 10.44.0.8/24
					beta: addr P 10.44.0.247 -> 10.44.0.247/24`)
			})
		})
	}
}
