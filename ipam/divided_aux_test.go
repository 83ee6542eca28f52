package ipam

import (
	"strings"
	"sync"
	"testing"
	"testing/synctest"
)

// All hosts create a network with the same --aux-address, in sequence or concurrently. No container gets the address,
// whichever host leaves.
func TestDividedSpaceNeverAssignsAuxiliaryAddress(t *testing.T) {
	t.Parallel()
	const subnet, aux, pool = "10.44.0.0/29", "10.44.0.5", "blocks=blue,10.44.0.0/29"
	for name, together := range map[string]bool{"one after the other": false, "at once": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l, all := newSites(t, 3)
				var g sync.WaitGroup
				for _, s := range all {
					g.Go(func() {
						if got := s.network(subnet, aux); got != aux+"/29" {
							t.Errorf("%s: %s", s.name, got)
						}
					})
					if !together {
						g.Wait()
					}
				}
				g.Wait()
				play(t, l, all, pool, `
					alpha: addr P 10.44.0.5 -> error: …
					beta: addr P 10.44.0.5 -> error: …
					gamma: addr P 10.44.0.5 -> error: …
					beta: again
					beta: addr P 10.44.0.5 -> error: …
					alpha: free P 10.44.0.5 -> ok
					alpha: unpool P -> ok`)
				for n := range 4 { // the subnet has four addresses besides the gateway and the auxiliary address
					if got := all[1].do("addr " + pool); strings.HasPrefix(got, "error") || got == aux+"/29" {
						t.Errorf("address %d: %s", n, got)
					}
				}
				play(t, l, all, pool, `
					beta: addr P -> error: …
					gamma: addr P -> error: …`)
			})
		})
	}
}
