package ipam

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestDividedHostAssignsPreviousAddressesAlone(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ options, request, address string }{
		"by name":           {"", "addr P for web", "10.44.0.251"},
		"without a name":    {"", "addr P", "10.44.0.251"},
		"fixed":             {"", "addr P 10.44.0.9", "10.44.0.9"},
		"reserved":          {" reserve.web=10.44.0.9", "addr P for web", "10.44.0.9"},
		"no bindings":       {" keep=0", "addr P for web", "10.44.0.251"},
		"fixed, no binding": {" keep=0", "addr P 10.44.0.9", "10.44.0.9"},
		"the name expired":  {" keep=1m", "addr P for web", "10.44.0.251"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l, all := newSites(t, 2)
				run := func(script string) { play(t, l, all, div24, script) }
				start := "beta: " + c.request + " -> " + c.address + "/24\n"
				stop := "beta: free P " + c.address + " -> ok\n"
				run("alpha: pool local 10.44.0.0/24 space=blue" + c.options + " -> P")
				run("beta: pool local 10.44.0.0/24 space=blue -> P")
				run(start + stop + "alpha: off\nbeta: off")
				time.Sleep(time.Hour)

				booted := time.Now()
				run("beta: reboot\n" + start)
				run("beta: reboot\n" + stop + start) // after a power cut, the engine releases the address first
				run(stop + start)
				if waited := time.Since(booted); waited >= all[1].hello {
					t.Errorf("the container waited %v", waited)
				}
				run(`beta: addr P for new -> error: …start host alpha…
					beta: addr P 10.44.0.253 -> error: …start host alpha…`)
			})
		})
	}
}

func TestDividedHostAssignsPreviousAddressBesideSilentHost(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newSites(t, 3) // gamma does not know the pool
		play(t, l, all, div24, `
			alpha: pool local 10.44.0.0/24 space=blue -> P
			beta: pool local 10.44.0.0/24 space=blue -> P
			beta: addr P for web -> 10.44.0.251/24
			beta: free P 10.44.0.251 -> ok
			alpha: mute
			beta: reboot
			beta: addr P for new -> error: …try again
			beta: addr P for web -> 10.44.0.251/24
			alpha: off`)
		before := l.asked.Load()
		time.Sleep(30 * time.Second)
		if n := l.asked.Load() - before; n > 2 {
			t.Errorf("gamma got %d requests", n)
		}
	})
}

func TestDividedHostProbesPreviousAddress(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newSites(t, 2)
		play(t, l, all, div24, `
			alpha: pool local 10.44.0.0/24 space=blue -> P
			beta: pool local 10.44.0.0/24 space=blue -> P
			beta: addr P for web -> 10.44.0.251/24
			beta: free P 10.44.0.251 -> ok
			alpha: off
			beta: reboot`)
		synctest.Wait()
		all[1].networks.CheckFree = func(context.Context, netip.Prefix, netip.Addr) error { return errors.New("a device has it") }
		play(t, l, all, div24, `
			beta: addr P 10.44.0.251 -> error: …a device has it
			beta: addr P for web -> error: …start host alpha…`)
	})
}

// A host that has booted alone learns who owns its addresses when it meets another one, without a request.
func TestDividedHostLearnsOwnershipWhenHostsMeet(t *testing.T) {
	t.Parallel()
	const use = "beta: addr P 10.44.0.1 -> 10.44.0.1/24"
	for name, c := range map[string]struct{ meanwhile, newOwner string }{
		"nothing changed":    {"alpha: off", ""},
		"forced takeover":    {"alpha: off\nbeta: takeover blue alpha --force -> …\n" + use, "beta"},
		"disk from a backup": {use, "beta"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l, all := newSites(t, 2)
				alpha := all[0]
				play(t, l, all, div24, `
					alpha: pool local 10.44.0.0/24 space=blue -> P
					beta: pool local 10.44.0.0/24 space=blue -> P
					alpha: addr P for web -> 10.44.0.1/24
					alpha: free P 10.44.0.1 -> ok`)
				disk := alpha.save()
				play(t, l, all, div24, c.meanwhile)
				l.partition("alpha")
				changed := alpha.watchOwnership()
				alpha.boot++
				alpha.restore(disk)
				play(t, l, all, div24, "alpha: addr P for web -> 10.44.0.1/24")
				alpha.wantOwnership("10.44.0.1", "", true)

				l.partition()
				// Beta's map and the confirmation of alpha's record are two events, and either may come first.
				promptly(t, "the driver is told of the owner", func() bool {
					synctest.Wait()
					_, unconfirmed := alpha.Ownership("", netip.MustParsePrefix("10.44.0.0/24"), netip.MustParseAddr("10.44.0.1"))
					return changed.Swap(false) && !unconfirmed
				})
				alpha.wantOwnership("10.44.0.1", c.newOwner, false)

				play(t, l, all, div24, "alpha: free P 10.44.0.1 -> ok")
				next := netip.MustParsePrefix(alpha.do("addr " + div24 + " for web"))
				play(t, l, all, div24, `
					alpha: free P `+next.Addr().String()+` -> ok
					alpha: addr P for other -> …/24
					alpha: addr P for web -> `+next.String())
				checkOwnership(t, all, div24)
			})
		})
	}
}

func TestDividedRunningHostLearnsOfTakeover(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newSites(t, 2)
		changed := all[0].watchOwnership()
		play(t, l, all, div24, `
			alpha: again
			alpha: pool local 10.44.0.0/24 space=blue -> P
			beta: pool local 10.44.0.0/24 space=blue -> P
			alpha: addr P -> 10.44.0.1/24
			part: alpha
			beta: takeover blue alpha --force -> …`)
		changed.Store(false)
		l.partition()
		promptly(t, "the driver is told", changed.Load)
		all[0].wantOwnership("10.44.0.1", "beta", false)
	})
}

// Beta loses its record, and gamma's map lacks the transfer from alpha to beta.
func TestDividedOldMapOfThirdHostNamesNoOwner(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newSites(t, 3)
		beta := all[1]
		play(t, l, all, div24, `
			alpha: pool local 10.44.0.0/24 space=blue -> P
			beta: pool local 10.44.0.0/24 space=blue -> P
			gamma: pool local 10.44.0.0/24 space=blue -> P
			gamma: off
			beta: addr P 10.44.0.9 -> 10.44.0.9/24
			alpha: off`)
		synctest.Wait()
		if err := beta.bolt.Delete(t.Context(), ledgerKeys+div24); err != nil {
			t.Fatal(err)
		}
		for _, script := range []string{"beta: again\ngamma: reboot", "beta: again"} {
			play(t, l, all, div24, script)
			time.Sleep(10 * time.Second)
			beta.wantOwnership("10.44.0.9", "", true)
			if got := beta.Status(t.Context()).Pools[0].OtherBlocks; len(got) != 1 {
				t.Errorf("blocks of other hosts: %v, want only gamma's", got)
			}
		}
		all[0].on()
		time.Sleep(10 * time.Second)
		beta.wantOwnership("10.44.0.9", "", false)
	})
}

func TestDividedAuxiliaryAddressIsNotLost(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		_, all := newSites(t, 2)
		for _, s := range all {
			if got := s.network("10.44.0.0/24", "10.44.0.9"); got != "10.44.0.9/24" {
				t.Fatal(got)
			}
			s.wantOwnership("10.44.0.9", "", false)
		}
	})
}

func TestDividedPreviousAddressLeavesQuarantineAfterPowerCut(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newSites(t, 2)
		play(t, l, all, div24, `
			alpha: pool local 10.44.0.0/24 space=blue quarantine=1m keep=0 -> P
			beta: pool local 10.44.0.0/24 space=blue -> P
			beta: addr P -> 10.44.0.251/24
			alpha: off
			beta: reboot
			beta: free P 10.44.0.251 -> ok
			beta: addr P -> 10.44.0.251/24
			beta: addr P -> error: …start host alpha…`)
	})
}

// watchOwnership returns a flag that Driver.OwnershipChanged sets, from the host's next start on.
func (s *site) watchOwnership() *atomic.Bool {
	changed := new(atomic.Bool)
	configure := s.more
	s.more = func(c *testConfig) {
		configure(c)
		c.OwnershipChanged = func() { changed.Store(true) }
	}
	return changed
}

func (s *site) wantOwnership(address, newOwner string, unconfirmed bool) {
	s.tb.Helper()
	owner, unknown := s.Ownership("", netip.MustParsePrefix("10.44.0.0/24"), netip.MustParseAddr(address))
	if owner != newOwner || unknown != unconfirmed {
		s.tb.Errorf("%s: new owner %q, unconfirmed %t; want %q, %t", address, owner, unknown, newOwner, unconfirmed)
	}
}

// Hosts boot at the same moment, and the engine starts all their containers at once. Each network sends a request to
// the other host, which applies the rate limit that every weft version has.
func TestDividedHostsRebootTogetherWithinRateLimit(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		networks int
		trip     time.Duration
		hangs    bool // a third host hangs
	}{
		"many networks": {40, time.Millisecond, false},
		"far away":      {10, 90 * time.Millisecond, false},
		"many far away": {100, 90 * time.Millisecond, false},
		"one hangs":     {40, 90 * time.Millisecond, true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l, all := newSites(t, 3)
				third := all[2]
				all = all[:2]
				if !c.hangs {
					third.off()
					l.set(func() { delete(l.hosts, third.name) })
				}
				for n := range c.networks {
					for _, s := range all {
						if got := s.do(fmt.Sprintf("pool local 10.44.%d.0/24 space=blue", n)); strings.HasPrefix(got, "error") {
							t.Fatal(got)
						}
					}
				}
				l.set(func() { l.busy, l.trip = map[[2]string]*requestLimiter{}, c.trip })
				if c.hangs {
					l.set(func() {
						third.port.answer = func(ctx context.Context, _ string, _ []byte) []byte { <-ctx.Done(); return nil }
					})
				}
				var g sync.WaitGroup
				for _, s := range all {
					s.hello = 0 // 0 selects the default wait time
					s.reboot()
				}
				for _, s := range all {
					for n := range c.networks {
						g.Go(func() {
							for range 2 {
								if got := s.do(fmt.Sprintf("addr blocks=blue,10.44.%d.0/24", n)); strings.HasPrefix(got, "error") {
									t.Errorf("%s: %s", s.name, got)
								}
							}
						})
					}
				}
				g.Wait()
			})
		})
	}
}
