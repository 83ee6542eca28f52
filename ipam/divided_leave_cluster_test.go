package ipam

import (
	"context"
	"encoding/json"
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
		all[1].alwaysAnswers(map[string]any{"Uses": true})
		refuses("host beta has lost its record")
		all[1].alwaysAnswers(map[string]any{"Refused": "is busy", "Map": alpha.blocksOf(div24)})
		refuses("host beta is busy")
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
		play(t, l, all, div24, "beta: addr P 10.44.0.9 -> 10.44.0.9/24")
		all[1].wantOwnership("10.44.0.9", "", true) // the disk may be from a backup
		all = append(all, l.add(t, "gamma"))
		play(t, l, all, div24, "gamma: pool local 10.44.0.0/24 space=blue -> P")
		all[1].wantOwnership("10.44.0.9", "", false)
	})
}

// alwaysAnswers replaces the host's responses.
func (s *site) alwaysAnswers(response map[string]any) {
	s.tb.Helper()
	b, err := json.Marshal(response)
	if err != nil {
		s.tb.Fatal(err)
	}
	s.port.set(func() { s.port.answer = func(context.Context, string, []byte) []byte { return b } })
}

func TestDividedNewHostWaitsForHostThatOthersMiss(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newSites(t, 2)
		all[0].off()
		withoutAlpha := &lan{hosts: map[string]*port{"beta": all[1].port}}
		all = append(all, withoutAlpha.add(t, "gamma"))
		play(t, l, all, div24, `
			gamma: pool local 10.44.0.0/24 space=blue -> error: …weft cluster forget alpha…on host beta…
			gamma: pool local 10.44.0.0/24 space=blue space.first=true -> P`)
	})
}
