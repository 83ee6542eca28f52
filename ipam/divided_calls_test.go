package ipam

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/weftnet/weft/internal/testutil/tiertest"
)

// Hosts get random requests while they restart, reboot, leave, rejoin, are partitioned or lose messages. No address is
// assigned twice, and none is lost.
func TestDividedCallsNeverDuplicateOrLoseAddresses(t *testing.T) {
	t.Parallel()
	seeds := tiertest.Size(t, 6, 2)
	if os.Getenv("WEFT_SOAK") != "" {
		seeds = 200
	}
	for seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				chaos(t, rand.New(rand.NewPCG(7, uint64(seed)))) //nolint:gosec // a test that can be repeated
			})
		})
	}
}

func chaos(t *testing.T, r *rand.Rand) {
	t.Helper()
	const subnet, pool = "10.44.0.0/27", "blocks=blue,10.44.0.0/27"
	const join = "pool local " + subnet + " space=blue"
	l, all := newSites(t, 3)
	heal := func() { l.partition(); l.set(func() { l.lost = nil }) }
	for _, s := range all {
		if got := s.do(join); got != pool {
			t.Fatal(got)
		}
	}
	var trail []string
	for range 300 {
		s, call := all[r.IntN(len(all))], ""
		there := s.pool(keyOf(t, pool)) != nil // the engine sends no requests without a network
		switch n := r.IntN(24); {
		case n == 0:
			call = "cut off"
			l.partition(s.name)
		case n == 1:
			call = "messages are lost"
			l.set(func() { l.lost = func(string, bool) bool { return rand.IntN(4) == 0 } })
		case n < 5:
			call = "all is well"
			heal()
		case n == 5:
			call = "restart"
			s.again()
		case n == 6:
			call = "reboot"
			heal()
			s.reboot()
		case n == 7:
			call = s.do("unpool " + pool)
		case n < 11 && !there:
			heal()
			call = s.do(join)
		case n < 16 && there:
			call = fmt.Sprintf("free 10.44.0.%d", 1+r.IntN(30))
			s.do(strings.Replace(call, "free", "free "+pool, 1))
		case n < 19 && there:
			call = s.do(fmt.Sprintf("addr %s 10.44.0.%d", pool, 1+r.IntN(30)))
		case there:
			call = s.do("addr " + pool)
		}
		trail = append(trail, s.name+": "+call)
		checkOwnership(t, all, pool)
		if t.Failed() {
			t.Fatal(strings.Join(trail[max(0, len(trail)-25):], "\n"))
		}
	}
	heal()
	for _, s := range all {
		s.do("unpool " + pool)
	}
	if got := all[0].do(join); got != pool {
		t.Fatal(got)
	}
	for n := range 30 {
		if got := all[0].do("addr " + pool); strings.HasPrefix(got, "error") {
			t.Fatalf("after %d of 30 addresses: %s\n%s", n, got, strings.Join(trail, "\n"))
		}
	}
}
