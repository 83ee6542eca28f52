package ipam

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weftnet/weft/ipam/internal/blocks"
)

// Hosts stop exchanging messages about networks that all of them have removed. A host that recreates such a network
// gets all addresses.
func TestDividedRemovedNetworksCauseNoMoreTraffic(t *testing.T) {
	t.Parallel()
	for name, after := range map[string]func(l *lan, all []*site){
		"all run on":             func(*lan, []*site) {},
		"one restarts":           func(_ *lan, all []*site) { all[0].again() },
		"one reboots":            func(_ *lan, all []*site) { all[1].reboot() },
		"one is off":             func(_ *lan, all []*site) { all[2].off() },
		"one is cut off a while": func(l *lan, _ []*site) { l.partition("beta"); time.Sleep(5 * time.Minute); l.partition() },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l, all := newSites(t, 3)
				const networks = 10
				pool := func(n int) string { return fmt.Sprintf("10.44.%d.0/24", n) }
				for n := range networks {
					for _, s := range all {
						s.do("pool local " + pool(n) + " space=blue")
						s.do("addr blocks=blue," + pool(n))
					}
				}
				for n := range networks {
					for _, s := range all {
						if got := s.do("unpool blocks=blue," + pool(n)); got != "ok" {
							t.Fatal(got)
						}
					}
				}
				after(l, all)
				time.Sleep(3 * time.Minute)
				before := l.asked.Load()
				time.Sleep(10 * time.Minute)
				if n := l.asked.Load() - before; n > 0 {
					t.Errorf("%d questions in 10 minutes", n)
				}
				if got := all[0].do("pool local " + pool(0) + " space=blue"); got != "blocks=blue,"+pool(0) {
					t.Fatal(got)
				}
				time.Sleep(3 * time.Minute)
				if n := blocks.Size(all[0].blocksOf("blocks=blue," + pool(0)).Of("id-alpha")); n != 254 && name != "one is off" {
					t.Errorf("alpha has %d addresses, want 254", n)
				}
			})
		})
	}
}

// Beta has the network and is cut off while alpha removes it. When beta is back, it gets alpha's addresses, even if the
// plugin on alpha was restarted.
func TestDividedReconnectedHostGetsBlocksOfLeftHost(t *testing.T) {
	t.Parallel()
	for _, again := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			l, all := newSites(t, 3)
			play(t, l, all, div24, `
				alpha: pool local 10.44.0.0/24 space=blue -> P
				beta: pool local 10.44.0.0/24 space=blue -> P
				part: beta
				alpha: unpool P -> ok`)
			time.Sleep(5 * time.Minute)
			if again {
				all[0].again()
			}
			l.partition()
			time.Sleep(3 * time.Minute)
			if n := blocks.Size(all[1].blocksOf(div24).Of("id-beta")); n != 254 {
				t.Errorf("beta has %d addresses, want 254", n)
			}
		})
	}
}

// Two hosts remove a network while they are cut off from each other. The host that recreates the network gets all
// addresses.
func TestDividedNetworkRemovedInPartitionLosesNoBlocks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newSites(t, 3)
		play(t, l, all, div24, `
			alpha: pool local 10.44.0.0/24 space=blue -> P
			beta: pool local 10.44.0.0/24 space=blue -> P
			part: beta
			alpha: unpool P -> ok
			beta: unpool P -> ok`)
		time.Sleep(5 * time.Minute)
		l.partition()
		time.Sleep(3 * time.Minute)
		play(t, l, all, div24, `
			alpha: pool local 10.44.0.0/24 space=blue -> P`)
		time.Sleep(3 * time.Minute)
		if n := blocks.Size(all[0].blocksOf(div24).Of("id-alpha")); n != 254 {
			t.Errorf("alpha has %d addresses, want 254", n)
		}
	})
}

// A host is restored from a backup and removes the network. It does not hand over a single-address block that it
// transferred to a third host after the backup.
func TestDividedRestoredHostHandsOverNoStaleBlock(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newSites(t, 3)
		play(t, l, all, div24, `
			gamma: pool local 10.44.0.0/24 space=blue -> P
			alpha: pool local 10.44.0.0/24 space=blue -> P
			beta: pool local 10.44.0.0/24 space=blue -> P
			beta: addr P 10.44.0.9 -> 10.44.0.9/24
			beta: free P 10.44.0.9 -> ok`)
		disk := all[1].save()
		play(t, l, all, div24, `
			alpha: addr P 10.44.0.9 -> 10.44.0.9/24`)
		all[1].boot++
		all[1].restore(disk)
		play(t, l, all, div24, `
			beta: unpool P -> ok`)
		time.Sleep(3 * time.Minute)
		play(t, l, all, div24, `
			gamma: addr P 10.44.0.9 -> error: …host alpha uses it…`)
	})
}
