package ipam

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// startUntilRefused starts containers with new names, and returns how many got an address.
func (s *site) startUntilRefused(pool string) int {
	const limit = 256
	for n := range limit {
		if strings.HasPrefix(s.do(fmt.Sprintf("addr %s for %s-%d", pool, s.name, n)), "error") {
			return n
		}
	}
	return limit
}

func TestDividedShareFitsPoolAndNumberOfHosts(t *testing.T) {
	for _, c := range []struct {
		subnet      string
		hosts, want int
	}{
		{"10.44.0.0/24", 2, 64},
		{"10.44.0.0/24", 3, 42},
		{"10.44.0.0/26", 2, 16},
		{"10.44.0.0/28", 3, 4},
		{"10.44.0.0/24 sub 10.44.0.64/26", 2, 16},
	} {
		t.Run(fmt.Sprint(c.subnet, " on ", c.hosts), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, all := newSitesAmong(t, c.hosts, 0)
				var pool string
				for _, s := range all {
					pool = s.do("pool local " + c.subnet + " space=blue")
				}
				for _, s := range all[:c.hosts-1] {
					s.off()
				}
				if got := all[c.hosts-1].startUntilRefused(pool); got != c.want {
					t.Errorf("%d containers start while the other hosts are off, want %d", got, c.want)
				}
			})
		})
	}
}

func TestDividedShareOfEarlierReleaseIsToppedUpAroundKeptAddresses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, all := newSitesAmong(t, 2, 0)
		alpha, beta := all[0], all[1]
		alpha.do("pool local 10.44.0.0/24 space=blue")
		request, err := json.Marshal(map[string]any{"Pool": div24, "Name": "beta", "Most": 4}) // as 1.0.0 sends it
		must(t, err)
		alpha.Answer(t.Context(), beta.port.id, request)
		play(t, l, all, div24, `
			beta: pool local 10.44.0.0/24 space=blue -> P
			beta: addr P for web -> 10.44.0.251/24
			alpha: addr P 10.44.0.240 -> 10.44.0.240/24
			alpha: free P 10.44.0.240 -> ok`)
		time.Sleep(10 * time.Minute)
		play(t, l, all, div24, `
			part: beta
			alpha: addr P 10.44.0.240 -> 10.44.0.240/24
			beta: free P 10.44.0.251 -> ok
			beta: addr P for web -> 10.44.0.251/24`)
		if got := beta.startUntilRefused(div24); got != 63 {
			t.Errorf("%d more containers start without the first host, want 63", got)
		}
		checkOwnership(t, all, div24)
	})
}

func TestDividedShareLeavesOwnerTheAddressesOfItsRemovedNetwork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, all := newSitesAmong(t, 2, 0)
		play(t, l, all, div24, `
			alpha: pool local 10.44.0.0/24 space=blue -> P
			alpha: addr P 10.44.0.200 for db -> 10.44.0.200/24
			alpha: free P 10.44.0.200 -> ok
			alpha: unpool P -> ok
			alpha: pool local 10.44.0.0/24 space=blue -> P
			beta: pool local 10.44.0.0/24 space=blue -> P
			part: beta
			alpha: addr P for db -> 10.44.0.200/24`)
	})
}
