package ipam

import (
	"context"
	"encoding/json"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

const div29 = "blocks=blue,10.44.0.0/29"

// TestDividedBlockMovesToAskedHost: the last free address goes to a host that has just had none to spare. The host that
// needs it asks that one again.
func TestDividedBlockMovesToAskedHost(t *testing.T) {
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
		time.Sleep(2 * time.Minute) // beta learns that gamma has more than alpha, and so asks it first
		l.set(func() {
			alpha.port.answer = func(ctx context.Context, from string, b []byte) []byte {
				var q question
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

// TestDividedBlockArrivesAfterSearch: a host that leaves hands over its addresses just after another has found none of
// its own free. That host assigns one of them, although nobody has more to give.
func TestDividedBlockArrivesAfterSearch(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newSites(t, 2)
		beta := all[1]
		var lookups atomic.Int32 // until alpha leaves
		configure := beta.more
		beta.more = func(c *Config) {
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
		time.Sleep(2500 * time.Millisecond) // between two rounds of the loops
		// A request searches a full pool twice for addresses without an endpoint, and then asks the others a last time.
		lookups.Store(2)
		play(t, l, all, div29, "beta: addr P -> 10.44.0.1/29")
	})
}
