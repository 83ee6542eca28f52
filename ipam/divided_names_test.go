package ipam

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestDividedHostsAvoidAddressesOfRemovedNetworks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newSites(t, 2)
		play(t, l, all, div24, `
			alpha: pool local 10.44.0.0/24 space=blue -> P
			alpha: addr P for web -> 10.44.0.1/24
			beta: pool local 10.44.0.0/24 space=blue -> P
			alpha: free P 10.44.0.1 -> ok
			alpha: unpool P -> ok`)
		time.Sleep(time.Minute) // alpha hands its blocks over.
		play(t, l, all, div24, `
			beta: reboot
			beta: addr P for new -> 10.44.0.2/24
			alpha: pool local 10.44.0.0/24 space=blue -> P
			alpha: addr P for web -> 10.44.0.1/24`)
	})
}

// fullBlock is a script that fills beta's block, and stops web.
const fullBlock = `
	alpha: pool local 10.44.0.0/24 space=blue -> P
	beta: pool local 10.44.0.0/24 space=blue -> P
	beta: addr P for web -> 10.44.0.251/24
	beta: addr P for db -> 10.44.0.252/24
	beta: addr P for cache -> 10.44.0.253/24
	beta: addr P for shop.1.aaaaaaaaaaaaaaaaaaaaaaaaa -> 10.44.0.254/24
	beta: free P 10.44.0.251 -> ok`

// While the pool may have free addresses on a host that does not answer, a new container is refused. It gets no address
// that a stopped container expects back.
func TestDividedNameKeepsAddressWhileOwnerIsAway(t *testing.T) {
	t.Parallel()
	for name, script := range map[string]string{
		"the owner is off": fullBlock + `
			alpha: off
			beta: addr P for new -> error: space blue: no free address left in the blocks of pool 10.44.0.0/24 that this host has (3 in use, and others kept for containers until ` + "`weft address forget NAME`" + `); host alpha does not answer; start host alpha…
			beta: addr P for eager_turing -> error: …host alpha does not answer…
			beta: addr P -> error: …host alpha does not answer…
			beta: addr P for web -> 10.44.0.251/24
			alpha: on
			beta: addr P for new -> 10.44.0.247/24`,
		"the owner is silent": fullBlock + `
			alpha: mute
			beta: addr P for new -> error: …host alpha does not answer; try again
			beta: addr P for web -> 10.44.0.251/24`,
		"after weft address forget": fullBlock + `
			alpha: off
			beta: forget blue web -> …
			beta: addr P for new -> 10.44.0.251/24`,
		"a task takes only the address of another slot": fullBlock + `
			beta: free P 10.44.0.254 -> ok
			alpha: off
			beta: addr P for new -> error: …host alpha does not answer…
			beta: addr P for shop.2.bbbbbbbbbbbbbbbbbbbbbbbbb -> 10.44.0.254/24
			beta: addr P for shop.3.ccccccccccccccccccccccccc -> error: …host alpha does not answer…`,
		"a task starts beside its predecessor": fullBlock + `
			beta: addr P 10.44.0.251 for shop.2.bbbbbbbbbbbbbbbbbbbbbbbbb -> 10.44.0.251/24
			beta: free P 10.44.0.254 -> ok
			alpha: off
			beta: addr P for shop.2.ccccccccccccccccccccccccc -> 10.44.0.254/24`,
		"a third host keeps the address": fullBlock + `
			gamma: pool local 10.44.0.0/24 space=blue -> P
			gamma: addr P for one -> 10.44.0.247/24
			gamma: addr P for two -> 10.44.0.248/24
			gamma: addr P for three -> 10.44.0.249/24
			gamma: addr P for four -> 10.44.0.250/24
			alpha: off
			gamma: addr P for new -> error: …host alpha does not answer, host beta has none to spare; start host alpha…
			beta: addr P for web -> 10.44.0.251/24`,
		"the owner has nothing in the range": `
			alpha: pool local 10.44.0.0/24 space=blue -> P
			beta: pool local 10.44.0.0/24 sub 10.44.0.8/31 space=blue -> blocks=blue,10.44.0.0/24,10.44.0.8/31
			beta: addr blocks=blue,10.44.0.0/24,10.44.0.8/31 for web -> 10.44.0.9/24
			beta: addr blocks=blue,10.44.0.0/24,10.44.0.8/31 for db -> 10.44.0.8/24
			beta: free blocks=blue,10.44.0.0/24,10.44.0.8/31 10.44.0.9 -> ok
			alpha: mute
			beta: addr blocks=blue,10.44.0.0/24,10.44.0.8/31 for new -> 10.44.0.9/24
			beta: free blocks=blue,10.44.0.0/24,10.44.0.8/31 10.44.0.9 -> ok
			alpha: off
			beta: addr blocks=blue,10.44.0.0/24,10.44.0.8/31 for newer -> 10.44.0.9/24`,
		"the name's network was removed": `
			alpha: pool local 10.44.0.0/24 space=blue -> P
			beta: pool local 10.44.0.0/24 space=blue -> P
			beta: addr P for web -> 10.44.0.251/24
			beta: free P 10.44.0.251 -> ok
			alpha: off
			beta: unpool P -> ok
			beta: pool local 10.44.0.0/24 space=blue -> P
			beta: addr P for one -> 10.44.0.252/24
			beta: addr P for two -> 10.44.0.253/24
			beta: addr P for three -> 10.44.0.254/24
			beta: addr P for new -> error: …(3 in use, and others kept for containers…host alpha does not answer…
			beta: addr P for web -> 10.44.0.251/24`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l, all := newSites(t, 3)
				play(t, l, all, div24, script)
			})
		})
	}
}

// An owner that refuses for another reason than a lack of addresses may have free ones too.
func TestDividedNameKeepsAddressWhileOwnerRefuses(t *testing.T) {
	t.Parallel()
	for name, response := range map[string]map[string]any{
		"full disk":   {"Refused": "refuses: no space left on device"},
		"lost record": {},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l, all := newSites(t, 2)
				play(t, l, all, div24, fullBlock)
				all[0].alwaysAnswers(response)
				play(t, l, all, div24, `
					beta: addr P for new -> error: …host alpha …; try again
					beta: addr P for web -> 10.44.0.251/24`)
			})
		})
	}
}

// The largest owner is asked first. If it has lost its record, a smaller one still gives addresses.
func TestDividedHostAsksNextOwnerAfterLostRecord(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newSites(t, 3)
		play(t, l, all, div24, fullBlock+`
			gamma: pool local 10.44.0.0/24 space=blue -> P`)
		all[0].alwaysAnswers(map[string]any{})
		play(t, l, all, div24, `
			beta: addr P for new -> 10.44.0.249/24
			beta: addr P for web -> 10.44.0.251/24`)
	})
}

// Containers that start together use up the block that one of them has obtained. The others then request a further one.
func TestDividedNameKeepsAddressBesideConcurrentRequests(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newSites(t, 2)
		play(t, l, all, div24, `
			alpha: pool local 10.44.0.0/24 space=blue -> P
			beta: pool local 10.44.0.0/24 space=blue -> P
			beta: addr P for web -> 10.44.0.251/24
			beta: free P 10.44.0.251 -> ok`)
		l.set(func() {
			all[0].port.answer = func(ctx context.Context, from string, request []byte) []byte {
				time.Sleep(time.Millisecond) // all requests wait for the same transfer
				return all[0].Answer(ctx, from, request)
			}
		})
		var wg sync.WaitGroup
		for n := range 40 {
			wg.Go(func() {
				got := all[1].do(fmt.Sprintf("addr %s for new%d", div24, n))
				if got == "10.44.0.251/24" || strings.HasPrefix(got, "error") {
					t.Errorf("new%d got %s", n, got)
				}
			})
		}
		wg.Wait()
		play(t, l, all, div24, `
			beta: addr P for web -> 10.44.0.251/24`)
	})
}

// An owner that hangs until the call's deadline has not said that it is full.
func TestDividedNameKeepsAddressWhileOwnerHangs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newSites(t, 2)
		all[1].hello = 0 // 0 selects the default wait time
		all[1].again()
		play(t, l, all, div24, fullBlock)
		all[0].hang()
		play(t, l, all, div24, `
			beta: addr P for new -> error: …host alpha…; try again
			beta: addr P for web -> 10.44.0.251/24`)
	})
}

func TestDividedNameKeepsIPv6AddressWhileOwnerIsAway(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newSites(t, 2)
		play(t, l, all, "blocks=blue,fd44::/120", `
			alpha: pool local fd44::/120 space=blue -> P
			beta: pool local fd44::/120 space=blue -> P
			beta: addr P for web -> fd44::fc/120
			beta: addr P for db -> fd44::fd/120
			beta: addr P for cache -> fd44::fe/120
			beta: addr P for queue -> fd44::ff/120
			beta: free P fd44::fc -> ok
			alpha: off
			beta: addr P for new -> error: …host alpha does not answer…
			beta: addr P for web -> fd44::fc/120`)
	})
}

// A range that is not a prefix is requested as one prefix after another. The absent owner may have only one of them.
func TestDividedNameKeepsAddressWhileOwnerOfPartOfRangeIsAway(t *testing.T) {
	t.Parallel()
	addresses := []string{"10.44.0.201", "10.44.0.202", "10.44.0.203", "10.44.0.204"}
	for n, remote := range addresses {
		t.Run("the owner has "+remote, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l, all := newSites(t, 2)
				own := slices.Delete(slices.Clone(addresses), n, n+1)
				play(t, l, all, div24+",10.44.0.201-10.44.0.204", fmt.Sprintf(`
					alpha: pool local 10.44.0.0/24 space=blue range=10.44.0.201-204 -> P
					beta: pool local 10.44.0.0/24 space=blue range=10.44.0.201-204 -> P
					alpha: addr P %[1]s -> %[1]s/24
					beta: addr P %[2]s for web -> %[2]s/24
					beta: addr P %[3]s for db -> %[3]s/24
					beta: addr P %[4]s for cache -> %[4]s/24
					beta: free P %[2]s -> ok
					alpha: off
					beta: addr P for new -> error: …host alpha does not answer…
					alpha: on
					beta: addr P for new -> %[2]s/24`, remote, own[0], own[1], own[2]))
			})
		})
	}
}
