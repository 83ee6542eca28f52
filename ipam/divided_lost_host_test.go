package ipam

import (
	"net/netip"
	"reflect"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weftnet/weft/ipam/internal/blocks"
)

const alphaAndBetaShare = `
	alpha: pool local 10.44.0.0/24 space=blue -> P
	beta: pool local 10.44.0.0/24 space=blue -> P`

// newOverlaySites returns two hosts whose networks are overlays. Beta owns 10.44.0.251 to 254, and alpha the rest.
func newOverlaySites(t *testing.T) (*lan, []*site) {
	t.Helper()
	l, all := newSites(t, 2)
	for _, s := range all {
		configure := s.more
		s.more = func(c *testConfig) {
			configure(c)
			c.OnlyOverlays = func(netip.Prefix) bool { return true }
		}
		s.again()
	}
	play(t, l, all, div24, alphaAndBetaShare)
	return l, all
}

func (s *site) blockMap() blocks.Map {
	return s.poolsWithSubnet("", netip.MustParsePrefix("10.44.0.0/24"))[0].blocks.Map()
}

func (s *site) wantPreviousOnly(want bool) {
	s.tb.Helper()
	if got := s.Status(s.tb.Context()).Pools[0].PreviousOnly; got != want {
		s.tb.Errorf("the status has previousOnly=%t, want %t", got, want)
	}
}

func TestDividedOverlayHostAssignsFromOwnBlocksAlone(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newOverlaySites(t)
		beta := all[1]
		play(t, l, all, div24, `
			beta: addr P for web -> 10.44.0.251/24
			beta: free P 10.44.0.251 -> ok
			alpha: off
			beta: reboot
			beta: addr P for db -> 10.44.0.252/24
			beta: addr P 10.44.0.254 -> 10.44.0.254/24
			beta: addr P 10.44.0.9 -> error: …is in the block of another host; …start host alpha…
			beta: again
			beta: addr P -> 10.44.0.253/24
			beta: addr P for late -> error: …no free address left in the blocks…start host alpha…
			beta: addr P for web -> 10.44.0.251/24`)
		beta.wantPreviousOnly(false)
		time.Sleep(time.Hour)
		beta.wantOwnership("10.44.0.252", "", true)

		all[0].reboot()
		time.Sleep(10 * time.Second)
		beta.wantOwnership("10.44.0.252", "", false)
		play(t, l, all, div24, "beta: addr P for late -> …/24")
		checkOwnership(t, all, div24)
	})
}

func TestDividedLANHostRefusesNewAddressesAloneAndSaysSo(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newSites(t, 2)
		play(t, l, all, div24, alphaAndBetaShare+`
			alpha: off
			beta: reboot
			beta: addr P for db -> error: …may be outdated…start host alpha…`)
		all[1].wantPreviousOnly(true)
		all[0].on()
		time.Sleep(10 * time.Second)
		all[1].wantPreviousOnly(false)
	})
}

// On a slow host, the wait for the others outlasts the requests.
func TestDividedOverlayHostAssignsBeforeRequestsTimeOut(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newOverlaySites(t)
		all[1].hello = time.Hour
		play(t, l, all, div24, "alpha: off\nbeta: reboot")
		var g sync.WaitGroup
		for range 4 {
			g.Go(func() {
				if got := all[1].do("addr " + div24); strings.HasPrefix(got, "error") {
					t.Error(got)
				}
			})
		}
		g.Wait()
	})
}

func TestDividedOverlayHostTransfersNothingUnconfirmed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newOverlaySites(t)
		before := all[1].blockMap()
		play(t, l, all, div24, `
			alpha: mute
			beta: reboot
			beta: addr P for db -> 10.44.0.251/24
			alpha: addr P 10.44.0.253 -> error: …its record may be old…`)
		time.Sleep(10 * time.Minute)
		if after := all[1].blockMap(); !reflect.DeepEqual(before, after) {
			t.Errorf("the map has changed from %v to %v", before, after)
		}
	})
}

func TestDividedOverlayHostWithDuplicateIDRefuses(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newOverlaySites(t)
		all[0].off()
		all[1].reboot()
		l.set(func() { l.hosts["clone"] = &port{id: all[1].port.id, answer: all[1].Answer} })
		play(t, l, all, div24, "beta: addr P for db -> error: …has this host's ID")
	})
}

func TestDividedOverlayHostFromBackupYieldsNewAddress(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newOverlaySites(t)
		alpha := all[0]
		disk := alpha.save()
		play(t, l, all, div24, "beta: addr P 10.44.0.1 -> 10.44.0.1/24\npart: alpha")
		alpha.boot++
		alpha.restore(disk)
		play(t, l, all, div24, `
			alpha: addr P for db -> 10.44.0.1/24
			alpha: addr P for web -> 10.44.0.2/24`)
		alpha.wantOwnership("10.44.0.1", "", true)

		l.partition()
		time.Sleep(10 * time.Second)
		alpha.wantOwnership("10.44.0.1", "beta", false)
		alpha.wantOwnership("10.44.0.2", "", false)
		all[1].wantOwnership("10.44.0.1", "", false)
		play(t, l, all, div24, `
			alpha: free P 10.44.0.1 -> ok
			alpha: addr P for db -> 10.44.0.3/24`)
		checkOwnership(t, all, div24)

		// If the owner connects soon after the boot, no conflict arises.
		l.partition("alpha")
		alpha.boot++
		alpha.restore(disk)
		time.AfterFunc(alpha.hello/2, func() { l.partition() })
		play(t, l, all, div24, "alpha: addr P for db -> 10.44.0.2/24")
	})
}

func TestDividedAddressesTakenOverComeLast(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newSites(t, 3)
		play(t, l, all, div24, alphaAndBetaShare+`
			alpha: addr P for db -> 10.44.0.1/24
			alpha: off
			beta: takeover blue alpha --force -> …
			beta: addr P for db -> 10.44.0.251/24
			beta: again
			beta: addr P -> 10.44.0.252/24
			gamma: pool local 10.44.0.0/24 10.44.0.64/26 space=blue -> …
			beta: addr P -> 10.44.0.253/24
			beta: addr P -> 10.44.0.254/24
			beta: addr P -> 10.44.0.1/24
			beta: free P 10.44.0.253 -> ok`)
		if len(all[1].blockMap().Of("id-gamma")) == 0 {
			t.Error("beta has transferred no block")
		}
		time.Sleep(time.Minute)
		// A container that restarts without a name keeps an address that was taken over.
		play(t, l, all, div24, `
			beta: free P 10.44.0.1 -> ok
			beta: addr P -> 10.44.0.1/24`)
	})
}

func TestDividedOverlayHostAvoidsSavedBindingsOfOthersUnconfirmed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newOverlaySites(t)
		play(t, l, all, div24, "alpha: off\nbeta: reboot")
		all[1].Answer(t.Context(), "gamma", []byte(`{"Pool":"`+div24+`","Avoid":["10.44.0.251"]}`))
		play(t, l, all, div24, "beta: addr P for db -> 10.44.0.252/24")
		all[1].wantOwnership("10.44.0.252", "", true)
	})
}
