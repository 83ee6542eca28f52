package ipam

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
)

// The blocks of a space without networks gather on alpha, which then leaves the cluster.
func TestDividedSpaceOutlivesHostThatLeavesCluster(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newSites(t, 2)
		alpha := all[0]
		refuses := func(want string) {
			t.Helper()
			if err := alpha.HandOverBlocks(t.Context()); !strings.Contains(fmt.Sprint(err), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
		play(t, l, all, div24, `
			alpha: pool local 10.44.0.0/24 space=blue -> P
			beta: pool local 10.44.0.0/24 space=blue -> P
			beta: unpool P -> ok`)
		promptly(t, "alpha has all blocks", func() bool { return len(alpha.blocksOf(div24).Of("id-beta")) == 0 })
		refuses("remove its network")
		play(t, l, all, div24, `
			alpha: unpool P -> ok
			beta: mute`)
		refuses("host beta does not answer")
		play(t, l, all, div24, "beta: heard")
		if err := alpha.HandOverBlocks(t.Context()); err != nil {
			t.Fatal(err)
		}
		l.partition("alpha")
		synctest.Wait()
		if err := alpha.ForgetBlocks(t.Context()); err != nil {
			t.Fatal(err)
		}
		alpha.again()
		if m := alpha.blocksOf(div24); m.Origin != "" {
			t.Errorf("alpha still has a map: %+v", m)
		}
		play(t, l, all, div24, `
			beta: pool local 10.44.0.0/24 space=blue -> P
			beta: addr P 10.44.0.9 -> 10.44.0.9/24`)
	})
}

func TestDividedLastHostAssignsAddressesAfterReboot(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newSites(t, 2)
		play(t, l, all, div24, `
			alpha: pool local 10.44.0.0/24 space=blue -> P
			beta: pool local 10.44.0.0/24 space=blue -> P
			alpha: off
			beta: takeover blue alpha --force -> …
			beta: reboot
			beta: addr P -> error: …may be outdated…`)
		l.set(func() { delete(l.hosts, "alpha") }) // weft cluster forget
		play(t, l, all, div24, "beta: addr P -> 10.44.0.…")
	})
}
