package ipam

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weftnet/weft/ipam/internal/blocks"
	"github.com/weftnet/weft/ipam/space"
)

// runJobs runs containers of docker run --rm, one at a time.
func (s *site) runJobs(pool string, jobs int) {
	s.tb.Helper()
	adjectives := []string{"eager", "brave", "bold", "busy", "clever", "cool"}
	surnames := []string{"turing", "hopper", "curie", "bohr", "euler"}
	for n := range jobs {
		name := fmt.Sprintf("%s_%s%d", adjectives[n/50], surnames[n/10%5], n%10)
		got := s.do(fmt.Sprintf("addr %s for %s", pool, name))
		a, err := netip.ParsePrefix(got)
		if err != nil {
			s.tb.Fatalf("job %d on %s: %s", n, s.name, got)
		}
		s.do(fmt.Sprintf("free %s %s", pool, a.Addr()))
	}
}

// wantOwned checks how many addresses of a pool the host owns.
func (s *site) wantOwned(pool string, want uint64) {
	s.tb.Helper()
	id, err := space.Parse(pool)
	if err != nil {
		s.tb.Fatal(err)
	}
	if own := s.pool(id.Pool).blocks.Own(); blocks.Size(own) != want {
		s.tb.Errorf("%s owns %v, want %d addresses", s.name, own, want)
	}
}

func TestDividedJobsLeaveOtherHostsTheirBlocks(t *testing.T) {
	t.Parallel()
	for _, subnet := range []string{"10.44.0.0/28", "fd44::/124"} {
		t.Run(subnet, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l, all := newSitesAmong(t, 2, 2)
				pool := "blocks=blue," + subnet
				play(t, l, all, pool, fmt.Sprintf(`
					alpha: pool local %s space=blue -> P
					beta: pool local %[1]s space=blue -> P`, subnet))
				all[0].runJobs(pool, 30)
				all[1].runJobs(pool, 30)
				all[0].off()
				all[1].wantOwned(pool, 4)
				for n := range 4 {
					if got := all[1].do(fmt.Sprintf("addr %s for web%d", pool, n)); strings.HasPrefix(got, "error") {
						t.Error(got)
					}
				}
			})
		})
	}
}

func TestDividedHostGetsItsShareFromPoolThatJobsHaveFilled(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newSitesAmong(t, 2, 2)
		play(t, l, all, div24, "alpha: pool local 10.44.0.0/24 space=blue -> P")
		all[0].runJobs(div24, 260)
		play(t, l, all, div24, "beta: pool local 10.44.0.0/24 space=blue -> P")
		all[1].wantOwned(div24, 64)
	})
}

// beta's containers need more than its share. alpha has the largest surplus, so gamma keeps its free addresses.
func TestDividedGeneratedNamesBeyondShareGoBeforeFreeShareOfThirdHost(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newSites(t, 3)
		play(t, l, all, div24, fullBlock+`
			gamma: pool local 10.44.0.0/24 space=blue -> P`)
		all[0].runJobs(div24, 250)
		play(t, l, all, div24, "beta: addr P for new -> 10.44.0.243/24")
		all[2].wantOwned(div24, 4)
	})
}

func TestDividedStoppedContainerWithoutNameKeepsAddressBelowShare(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newSites(t, 2)
		play(t, l, all, div24, `
			alpha: pool local 10.44.0.0/24 space=blue -> P
			beta: pool local 10.44.0.0/24 space=blue -> P
			alpha: addr P 10.44.0.254 for fixed -> 10.44.0.254/24
			beta: addr P for happy_turing -> 10.44.0.251/24
			beta: free P 10.44.0.251 -> ok
			beta: addr P for web -> 10.44.0.252/24
			beta: addr P for db -> 10.44.0.253/24
			beta: addr P for cache -> 10.44.0.250/24
			beta: addr P for happy_turing -> 10.44.0.251/24
			beta: free P 10.44.0.251 -> ok
			beta: addr P for new -> 10.44.0.251/24`)
	})
}

func TestDividedHostGetsAddressOfGeneratedNameWhileOwnerIsAway(t *testing.T) {
	t.Parallel()
	for name, leave := range map[string]func(*site){
		"off":     (*site).off,
		"silent":  (*site).mute,
		"hanging": (*site).hang,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l, all := newSites(t, 3)
				all[1].hello = 0 // 0 selects the default wait time
				all[1].again()
				play(t, l, all, div24, fullBlock+`
					gamma: pool local 10.44.0.0/24 space=blue -> P`)
				all[2].runJobs(div24, 4)
				leave(all[0])
				play(t, l, all, div24, `
					beta: addr P for new -> 10.44.0.250/24
					beta: addr P for web -> 10.44.0.251/24`)
			})
		})
	}
}

// Containers of docker run --rm fill a pool with the addresses of generated names.
func TestDividedGeneratedNamesOfAllHostsLoseTheirAddressesFirst(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newSites(t, 2)
		play(t, l, all, div29, `
			alpha: pool local 10.44.0.0/29 space=blue -> P
			beta: pool local 10.44.0.0/29 space=blue -> P
			alpha: addr P for eager_turing -> 10.44.0.1/29
			alpha: addr P for db -> 10.44.0.2/29
			alpha: addr P for brave_turing -> 10.44.0.3/29
			beta: addr P for web -> 10.44.0.4/29
			beta: addr P for happy_turing -> 10.44.0.5/29
			beta: addr P for cache -> 10.44.0.6/29
			alpha: free P 10.44.0.1 -> ok
			alpha: free P 10.44.0.2 -> ok
			beta: free P 10.44.0.4 -> ok
			beta: free P 10.44.0.5 -> ok
			beta: addr P for new -> 10.44.0.5/29
			beta: addr P for newer -> 10.44.0.1/29
			beta: addr P for web -> 10.44.0.4/29
			alpha: addr P for db -> 10.44.0.2/29`)
	})
}

// Three starts find the same generated name on their host, and wait for the same request for the one address that its
// share lacks. The one that comes last must then ask for more, instead of taking the address of the stopped web.
func TestDividedConcurrentStartsTakeAddressesOfGeneratedNames(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newSitesAmong(t, 2, 1)
		const pool = "blocks=blue,10.44.0.0/28"
		play(t, l, all, pool, `
			alpha: pool local 10.44.0.0/28 space=blue -> P
			beta: pool local 10.44.0.0/28 space=blue -> P
			alpha: addr P 10.44.0.14 for fixed -> 10.44.0.14/28
			beta: addr P for web -> 10.44.0.11/28
			beta: addr P for happy_turing -> 10.44.0.12/28
			beta: addr P for db -> 10.44.0.13/28
			beta: free P 10.44.0.11 -> ok
			beta: free P 10.44.0.12 -> ok`)
		for n := range 8 {
			play(t, l, all, pool, fmt.Sprintf("alpha: addr P for app%d -> 10.44.0.…", n))
		}
		all[0].runJobs(pool, 2) // alpha has its share and more, but nothing free
		l.set(func() {
			all[0].port.answer = func(ctx context.Context, from string, request []byte) []byte {
				time.Sleep(time.Millisecond)
				return all[0].Answer(ctx, from, request)
			}
		})
		var starts sync.WaitGroup
		for n := range 3 {
			starts.Go(func() { play(t, l, all, pool, fmt.Sprintf("beta: addr P for new%d -> 10.44.0.…", n)) })
		}
		starts.Wait()
		play(t, l, all, pool, "beta: addr P for web -> 10.44.0.11/28")
	})
}
