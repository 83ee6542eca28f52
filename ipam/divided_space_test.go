package ipam

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/internal/testutil/tiertest"
	"github.com/weftnet/weft/ipam/poolstatus"
)

func TestDividedSpaceCoordinatesHostsWithoutEtcd(t *testing.T) {
	t.Parallel()
	for name, script := range map[string]string{
		"a network on three hosts": `
			alpha: pool local 10.44.0.0/24 space=blue -> P
			alpha: gw P -> 10.44.0.1/24
			beta: pool local 10.44.0.0/24 space=blue -> P
			beta: gw P -> 10.44.0.1/24
			gamma: pool local 10.44.0.0/24 space=blue -> P
			gamma: gw P 10.44.0.9 -> error: space blue: gateway 10.44.0.9 of pool 10.44.0.0/24: the other hosts have 10.44.0.1; set the same on every host, or none
			gamma: gw P 10.44.0.1 -> 10.44.0.1/24
			alpha: addr P -> 10.44.0.2/24
			beta: addr P -> 10.44.0.251/24
			gamma: addr P -> 10.44.0.247/24
			beta: addr P 10.44.0.2 -> error: space blue: address 10.44.0.2 is in the block of another host; host alpha uses it; choose another address
			beta: addr P 10.44.0.1 -> error: space blue: address 10.44.0.1 …
			beta: addr P 10.44.0.3 -> 10.44.0.3/24
			alpha: addr P -> 10.44.0.4/24
			beta: free P 10.44.0.3 -> ok
			alpha: addr P 10.44.0.3 -> 10.44.0.3/24`,
		"on its own": `
			alpha: pool local 10.44.0.0/24 space=blue -> P
			beta: pool local 10.44.0.0/24 space=blue -> P
			alpha: addr P -> 10.44.0.1/24
			beta: addr P -> 10.44.0.251/24
			part: beta
			beta: addr P -> 10.44.0.252/24
			beta: addr P -> 10.44.0.253/24
			beta: addr P -> 10.44.0.254/24
			beta: addr P -> error: space blue: no free address left in the blocks of pool 10.44.0.0/24 that this host has (4 in use); host alpha does not answer; start host alpha, or, if it will never return, run ` + "`weft address takeover alpha`" + `
			beta: addr P 10.44.0.9 -> error: space blue: address 10.44.0.9 is in the block of another host; host alpha does not answer; choose another address
			alpha: addr P -> 10.44.0.2/24
			part:
			beta: addr P -> 10.44.0.247/24`,
		"the first host is off": `
			alpha: pool local 10.44.0.0/24 space=blue -> P
			beta: pool local 10.44.0.0/24 space=blue -> P
			gamma: pool local 10.44.0.0/24 sub 10.44.0.0/25 space=blue -> blocks=blue,10.44.0.0/24,10.44.0.0/25
			alpha: off
			beta: addr P -> 10.44.0.251/24
			gamma: addr blocks=blue,10.44.0.0/24,10.44.0.0/25 -> 10.44.0.124/24`,
		"some are cut off": `
			alpha: pool local 10.44.0.0/24 space=blue -> P
			beta: pool local 10.44.0.0/24 space=blue -> P
			gamma: pool local 10.44.0.0/24 space=blue -> P
			beta: addr P -> 10.44.0.251/24
			gamma: addr P -> 10.44.0.247/24
			alpha: off
			beta: addr P 10.44.0.250 -> 10.44.0.250/24
			gamma: addr P -> 10.44.0.248/24
			gamma: addr P -> 10.44.0.249/24
			gamma: addr P -> 10.44.0.253/24`,
		"full": `
			alpha: pool local 10.44.0.0/29 space=blue -> blocks=blue,10.44.0.0/29
			beta: pool local 10.44.0.0/29 space=blue -> blocks=blue,10.44.0.0/29
			beta: addr blocks=blue,10.44.0.0/29 -> 10.44.0.4/29
			beta: addr blocks=blue,10.44.0.0/29 -> 10.44.0.5/29
			beta: addr blocks=blue,10.44.0.0/29 -> 10.44.0.6/29
			beta: addr blocks=blue,10.44.0.0/29 -> 10.44.0.2/29
			beta: addr blocks=blue,10.44.0.0/29 -> 10.44.0.3/29
			alpha: addr blocks=blue,10.44.0.0/29 -> 10.44.0.1/29
			alpha: addr blocks=blue,10.44.0.0/29 -> error: …(1 in use); host beta has none to spare; remove a container, or create the network with a larger --subnet
			beta: free blocks=blue,10.44.0.0/29 10.44.0.5 -> ok
			alpha: addr blocks=blue,10.44.0.0/29 -> 10.44.0.5/29`,
		"names": `
			alpha: pool local 10.44.0.0/24 space=blue reserve.db=10.44.0.20 -> P
			beta: pool local 10.44.0.0/24 space=blue -> P
			beta: addr P for db -> 10.44.0.20/24
			alpha: addr P for db -> error: space blue: address 10.44.0.20 is in the block of another host; host beta uses it; choose another address
			alpha: addr P for web -> 10.44.0.1/24
			alpha: free P 10.44.0.1 -> ok
			alpha: addr P for other -> 10.44.0.2/24
			beta: addr P 10.44.0.1 -> 10.44.0.1/24
			alpha: addr P for web -> 10.44.0.3/24
			alpha: reserve blue 10.44.0.1 cache -> error: address 10.44.0.1 is in the block of another host; host beta uses it; choose another address
			alpha: reserve blue 10.44.0.30 cache -> …reserved for cache…
			beta: addr P 10.44.0.30 -> error: …host alpha has reserved it for cache`,
		"addresses bound to names go last": `
			alpha: pool local 10.44.0.0/29 space=blue -> blocks=blue,10.44.0.0/29
			beta: pool local 10.44.0.0/29 space=blue -> blocks=blue,10.44.0.0/29
			alpha: addr blocks=blue,10.44.0.0/29 for a -> 10.44.0.1/29
			alpha: free blocks=blue,10.44.0.0/29 10.44.0.1 -> ok
			beta: addr blocks=blue,10.44.0.0/29 -> 10.44.0.4/29
			beta: addr blocks=blue,10.44.0.0/29 -> 10.44.0.5/29
			beta: addr blocks=blue,10.44.0.0/29 -> 10.44.0.6/29
			beta: addr blocks=blue,10.44.0.0/29 -> 10.44.0.3/29
			beta: addr blocks=blue,10.44.0.0/29 -> 10.44.0.2/29
			beta: addr blocks=blue,10.44.0.0/29 -> 10.44.0.1/29
			alpha: addr blocks=blue,10.44.0.0/29 for a -> error: …`,
		"refused": `
			alpha: pool local 10.44.0.0/24 space=blue keep=1h -> P
			beta: pool local 10.44.0.0/24 space=blue keep=2h -> error: subnet 10.44.0.0/24 in space blue: it was created with keep=1h, but here it has keep=2h; set the same --ipam-opt on every host, or only on the first
			beta: pool local 10.44.0.0/16 space=blue -> error: subnet 10.44.0.0/16 in space blue: host alpha has subnet 10.44.0.0/24 in this space, which overlaps; set the same --subnet on every host, or choose another space
			beta: pool local 10.44.0.0/24 space=green -> blocks=green,10.44.0.0/24
			beta: pool local 10.44.0.0/24 space.first=true -> error: ipam option space.first: there is no space; add space=NAME, or leave it out
			beta: pool local 10.44.0.0/24 space=blue space.first=maybe -> error: ipam option space.first=maybe: use true or false
			alpha: pool local 10.44.0.0/24 space=blue -> error: subnet 10.44.0.0/24 is in use; choose another subnet, or remove the network that has it`,
		"nobody answers": `
			part: alpha
			alpha: pool local 10.44.0.0/24 space=blue -> error: subnet 10.44.0.0/24 in space blue: host beta or gamma does not answer, so it is unknown if it has this space; start it, or if it is gone for good, run weft cluster forget HOST, or set --ipam-opt space.first=true if no other host has it
			alpha: pool local 10.44.0.0/24 space=blue space.first=true -> P
			beta: pool local 10.44.0.0/24 space=blue -> error: …host alpha does not answer…
			beta: pool local 10.44.0.0/24 space=blue space.first=true -> P
			beta: addr P -> 10.44.0.1/24
			part:
			gamma: pool local 10.44.0.0/24 space=blue -> error: …has another space with the same name; remove its network there, and create it again
			alpha: addr P 10.44.0.254 -> 10.44.0.254/24
			alpha: unpool P -> ok
			alpha: pool local 10.44.0.0/24 space=blue -> P
			alpha: addr P 10.44.0.1 -> error: …host beta uses it
			gamma: pool local 10.44.0.0/24 space=blue -> P`,
		"a host that does not answer": `
			alpha: pool local 10.44.0.0/24 space=blue -> P
			alpha: addr P -> 10.44.0.1/24
			alpha: mute
			beta: pool local 10.44.0.0/24 space=blue -> error: …host alpha does not answer, so it is unknown if it has this space; try again
			beta: pool local 10.44.0.0/24 space=blue space.first=true -> error: …host alpha does not answer…
			alpha: heard
			beta: pool local 10.44.0.0/24 space=blue -> P
			beta: addr P 10.44.0.1 -> error: …host alpha uses it`,
		"nobody is told to take over a host that is there": `
			alpha: pool local 10.44.0.0/24 space=blue -> P
			beta: pool local 10.44.0.0/24 space=blue -> P
			beta: addr P -> 10.44.0.251/24
			beta: addr P -> 10.44.0.252/24
			beta: addr P -> 10.44.0.253/24
			beta: addr P -> 10.44.0.254/24
			gamma: pool local 10.44.0.0/24 space=blue -> P
			gamma: off
			alpha: mute
			beta: addr P -> error: …host alpha does not answer…; try again
			beta: addr P 10.44.0.9 -> error: …host alpha does not answer; try again
			beta: takeover blue gamma -> error: host alpha does not answer, and may still run; try again in 10 s
			beta: reboot
			beta: addr P -> error: …host alpha, which may know that, has not answered in time; try again
			alpha: heard
			beta: addr P -> …/24`,
		"down and up while others are off": `
			alpha: pool local 10.44.0.0/24 space=blue -> P
			beta: pool local 10.44.0.0/24 space=blue -> P
			beta: addr P -> 10.44.0.251/24
			beta: off
			alpha: addr P -> 10.44.0.1/24
			alpha: unpool P -> ok
			alpha: pool local 10.44.0.0/24 space=blue -> P
			alpha: addr P -> 10.44.0.1/24`,
		"all addresses are on a host that has left": `
			alpha: pool local 10.44.0.0/24 space=blue -> P
			beta: pool local 10.44.0.0/24 space=blue -> P
			beta: off
			alpha: unpool P -> ok
			beta: on
			beta: addr P -> …/24
			beta: addr P 10.44.0.1 -> 10.44.0.1/24`,
		"a space that is over gives way": `
			part: alpha
			alpha: pool local 10.44.0.0/24 space=blue space.first=true -> P
			alpha: unpool P -> ok
			beta: pool local 10.44.0.0/24 space=blue space.first=true -> P
			beta: addr P -> 10.44.0.1/24
			part:
			gamma: pool local 10.44.0.0/24 space=blue -> P
			alpha: pool local 10.44.0.0/24 space=blue -> P
			gamma: addr P 10.44.0.1 -> error: …host beta uses it
			alpha: addr P 10.44.0.1 -> error: …host beta uses it
			alpha: addr P -> …/24`,
		"spaces that are over meet": `
			part: alpha
			alpha: pool local 10.44.0.0/24 space=blue space.first=true -> P
			alpha: unpool P -> ok
			beta: pool local 10.44.0.0/24 space=blue space.first=true -> P
			beta: unpool P -> ok
			part:
			alpha: pool local 10.44.0.0/24 space=blue -> P
			beta: pool local 10.44.0.0/24 space=blue -> P
			alpha: addr P 10.44.0.1 -> 10.44.0.1/24
			beta: addr P 10.44.0.1 -> error: …host alpha uses it`,
		"a host that leaves": `
			alpha: pool local 10.44.0.0/24 space=blue -> P
			alpha: gw P -> 10.44.0.1/24
			beta: pool local 10.44.0.0/24 space=blue -> P
			alpha: addr P -> 10.44.0.2/24
			alpha: unpool P -> ok
			beta: addr P 10.44.0.2 -> 10.44.0.2/24
			alpha: pool local 10.44.0.0/24 space=blue -> P
			alpha: gw P -> 10.44.0.1/24
			alpha: addr P 10.44.0.2 -> error: …host beta uses it`,
		"all leave and return": `
			alpha: pool local 10.44.0.0/24 space=blue keep=1h -> P
			alpha: gw P 10.44.0.5 -> 10.44.0.5/24
			beta: pool local 10.44.0.0/24 space=blue -> P
			beta: addr P -> 10.44.0.251/24
			alpha: unpool P -> ok
			beta: unpool P -> ok
			alpha: pool local 10.44.0.0/24 space=blue keep=2h -> P
			alpha: gw P 10.44.0.9 -> 10.44.0.9/24
			beta: pool local 10.44.0.0/24 space=blue keep=1h -> error: …created with keep=2h, but here it has keep=1h…
			beta: pool local 10.44.0.0/24 space=blue -> P
			beta: gw P -> 10.44.0.9/24
			alpha: addr P 10.44.0.5 -> error: …it is or was a gateway
			alpha: addr P -> …/24
			beta: addr P -> …/24`,
		"taken over": `
			alpha: pool local 10.44.0.0/24 space=blue -> P
			beta: pool local 10.44.0.0/24 space=blue -> P
			beta: addr P -> 10.44.0.251/24
			alpha: takeover blue beta --force -> error: host beta answers; remove its network with subnet 10.44.0.0/24 there, and it releases its addresses
			beta: off
			alpha: addr P 10.44.0.251 -> error: …host beta does not answer
			alpha: takeover blue beta -> error: host beta has 4 addresses of pool 10.44.0.0/24, space blue. If it still runs, or returns, two containers can get one address. If it will never return, repeat with --force, on one host only
			alpha: takeover blue delta --force -> error: host delta has no addresses to take over; other hosts with addresses: beta
			alpha: takeover blue alpha -> error: host alpha has no addresses to take over; other hosts with addresses: beta
			alpha: takeover blue beta --force -> this host has taken over from host beta: 4 addresses of pool 10.44.0.0/24, space blue
			alpha: addr P 10.44.0.251 -> 10.44.0.251/24`,
		"taken over while others are away": `
			alpha: pool local 10.44.0.0/24 space=blue -> P
			beta: pool local 10.44.0.0/24 space=blue -> P
			gamma: pool local 10.44.0.0/24 space=blue -> P
			gamma: addr P -> 10.44.0.247/24
			beta: addr P -> 10.44.0.251/24
			part: gamma
			alpha: off
			gamma: takeover blue alpha --force -> error: host beta does not answer either, and may have some of these addresses; start it, or, if it will never return, name it too
			beta: takeover blue alpha --force -> error: host gamma does not answer either…
			beta: takeover blue alpha gamma --force -> this host has taken over from host alpha and gamma: 250 addresses of pool 10.44.0.0/24, space blue
			beta: addr P 10.44.0.247 -> 10.44.0.247/24`,
		"back after a takeover": `
			alpha: pool local 10.44.0.0/24 space=blue -> P
			beta: pool local 10.44.0.0/24 space=blue -> P
			alpha: addr P for web -> 10.44.0.1/24
			alpha: free P 10.44.0.1 -> ok
			alpha: off
			beta: takeover blue alpha --force -> …
			beta: addr P 10.44.0.1 -> 10.44.0.1/24
			alpha: on
			alpha: addr P for web -> …/24
			alpha: addr P 10.44.0.1 -> error: …host beta uses it`,
		"cut off during a takeover": `
			alpha: pool local 10.44.0.0/24 space=blue -> P
			beta: pool local 10.44.0.0/24 space=blue -> P
			alpha: addr P -> 10.44.0.1/24
			part: alpha
			alpha: free P 10.44.0.1 -> ok
			alpha: addr P 10.44.0.9 -> 10.44.0.9/24
			alpha: free P 10.44.0.9 -> ok
			beta: takeover blue alpha --force -> …
			beta: addr P 10.44.0.1 -> 10.44.0.1/24
			part:
			alpha: addr P 10.44.0.1 -> error: …host beta uses it`,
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

// After a reboot, a host contacts another before it assigns new addresses, and tries again at the next request if that
// fails. A restart of the plugin does not count as a reboot.
func TestDividedHostNeedsPeerConfirmationAfterReboot(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newSites(t, 2)
		play(t, l, all, div24, `
			alpha: pool local 10.44.0.0/24 space=blue -> P
			beta: pool local 10.44.0.0/24 space=blue -> P
			beta: addr P -> 10.44.0.251/24
			part: beta
			alpha: again
			alpha: addr P -> 10.44.0.1/24
			alpha: reboot
			alpha: addr P -> error: space blue: this host's record of its addresses may be outdated, and no other host answers that knows which ones it gave away since; start host beta, or, if it will never return, run …weft address takeover beta…
			alpha: addr P 10.44.0.9 -> error: …start host beta…
			part:
			alpha: addr P -> 10.44.0.2/24
			beta: addr P 10.44.0.2 -> error: …host alpha uses it`)
		checkOwnership(t, all, div24)
	})
}

// A host that is restored from a backup does not assign addresses that it transferred after the backup.
func TestDividedRestoredHostAssignsNoTransferredAddress(t *testing.T) {
	t.Parallel()
	for name, boots := range map[string]int{"of the host": 1, "of the data directory": 0} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l, all := newSites(t, 2)
				play(t, l, all, div24, `
					alpha: pool local 10.44.0.0/24 space=blue -> P
					beta: pool local 10.44.0.0/24 space=blue -> P
					beta: addr P -> 10.44.0.251/24`)
				disk := all[0].save()
				play(t, l, all, div24, `
					beta: addr P 10.44.0.1 -> 10.44.0.1/24`)
				all[0].boot += boots
				all[0].restore(disk)
				play(t, l, all, div24, `
					part: beta
					alpha: addr P -> error: …start host beta…
					alpha: unpool P -> ok
					alpha: pool local 10.44.0.0/24 space=blue space.first=true -> error: …start host beta…
					part:
					alpha: pool local 10.44.0.0/24 space=blue space.first=true -> P
					alpha: addr P 10.44.0.1 -> error: …host beta uses it
					alpha: addr P -> …/24`)
				checkOwnership(t, all, div24)
			})
		})
	}
}

// If its block map is lost or damaged, a host learns its blocks from the other hosts. Its other pools work meanwhile.
func TestDividedHostRecoversLostBlockMapFromPeers(t *testing.T) {
	t.Parallel()
	for name, value := range map[string]string{
		"lost": "", "damaged": "{", "of a later release": `{"Version":9}`, "without blocks": `{"Version":1,"Map":{"Origin":"o","Subnet":"10.44.0.0/24"}}`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l, all := newSites(t, 3) // gamma is reachable, but does not know the pool
				play(t, l, all, div24, `
					alpha: pool local 10.44.0.0/24 space=blue -> P
					alpha: pool local 10.1.0.0/24 -> weft-local,10.1.0.0/24
					beta: pool local 10.44.0.0/24 space=blue -> P
					beta: addr P -> 10.44.0.251/24
					alpha: addr P -> 10.44.0.1/24`)
				promptly(t, "beta knows the blocks of alpha", func() bool { return len(all[1].blocksOf(div24).Of("id-alpha")) > 0 })
				var err error
				key := ledgerKeys + div24
				if value == "" {
					err = all[0].bolt.Delete(t.Context(), key)
				} else {
					_, err = all[0].bolt.Write(t.Context(), store.Batch{Set: []store.Record{{Key: key, Value: []byte(value)}}})
				}
				if err != nil {
					t.Fatal(err)
				}
				play(t, l, all, div24, `
					part: beta
					alpha: again
					alpha: addr weft-local,10.1.0.0/24 -> 10.1.0.1/24
					alpha: addr P -> error: …this host has lost its record of the space, and no other host answers that knows it…
					part:
					alpha: addr P -> 10.44.0.2/24
					alpha: addr P 10.44.0.251 -> error: …host beta uses it`)
				checkOwnership(t, all, div24)
			})
		})
	}
}

// The receiving host learns of a transfer only once it is on the sender's disk, however often it retries.
func TestDividedTransferIsSentOnlyAfterDiskWrite(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := &lan{minHosts: 32, hosts: map[string]*port{}, cut: map[string]bool{}}
		var broken atomic.Bool
		alpha, beta := l.add(t, "alpha"), l.add(t, "beta")
		alpha.wrap = func(r recordStore) recordStore { return brokenLedger{r, &broken} }
		alpha.again()
		all := []*site{alpha, beta}
		play(t, l, all, div24, `
			alpha: pool local 10.44.0.0/24 space=blue -> P
			beta: pool local 10.44.0.0/24 space=blue -> P
			beta: addr P -> 10.44.0.251/24
			beta: addr P -> 10.44.0.252/24
			beta: addr P -> 10.44.0.253/24
			beta: addr P -> 10.44.0.254/24`)
		broken.Store(true)
		play(t, l, all, div24, `
			beta: addr P -> error: …
			beta: addr P -> error: …
			beta: addr P 10.44.0.1 -> error: …
			alpha: addr P 10.44.0.250 -> error: …is in the block of another host; this host is transferring it to another host; try again`)
		alpha.again() // the transfers were never written
		broken.Store(false)
		play(t, l, all, div24, `
			alpha: addr P 10.44.0.250 -> 10.44.0.250/24
			alpha: addr P 10.44.0.1 -> 10.44.0.1/24
			beta: addr P 10.44.0.1 -> error: …host alpha uses it
			beta: addr P -> …/24`)
		checkOwnership(t, all, div24)
	})
}

// brokenLedger is a disk that fails to write ledgers.
type brokenLedger struct {
	recordStore
	broken *atomic.Bool
}

func (b brokenLedger) Write(ctx context.Context, w store.Batch) (uint64, error) {
	if b.broken.Load() && len(w.Set) > 0 && strings.HasPrefix(w.Set[0].Key, ledgerKeys) {
		return 0, errors.New("disk full")
	}
	return b.recordStore.Write(ctx, w)
}

// A host that missed the response with its new addresses gets the same addresses again.
func TestDividedLostResponseLosesNoAddresses(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newSites(t, 2)
		play(t, l, all, div24, `
			alpha: pool local 10.44.0.0/24 space=blue -> P
			beta: pool local 10.44.0.0/24 space=blue -> P
			beta: addr P -> 10.44.0.251/24
			beta: addr P -> 10.44.0.252/24
			beta: addr P -> 10.44.0.253/24
			beta: addr P -> 10.44.0.254/24`)
		l.set(func() { l.lost = func(from string, answer bool) bool { return answer == (from == "beta") } })
		play(t, l, all, div24, `
			beta: addr P -> error: …host alpha does not answer
			beta: addr P -> error: …host alpha does not answer`)
		l.set(func() { l.lost = nil })
		play(t, l, all, div24, `
			beta: addr P -> 10.44.0.247/24`)
	})
}

// If a requested address is transferred too late for its container, no other container gets it.
func TestDividedLateTransferWaitsForItsRequester(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newSites(t, 2)
		play(t, l, all, div24, `
			alpha: pool local 10.44.0.0/24 space=blue -> P
			beta: pool local 10.44.0.0/24 space=blue -> P
			alpha: addr P 10.44.0.8 -> 10.44.0.8/24`)
		l.set(func() { l.lost = func(from string, answer bool) bool { return answer == (from == "beta") } })
		play(t, l, all, div24, `
			beta: addr P 10.44.0.9 -> error: …host alpha does not answer; try again`)
		l.set(func() { l.lost = nil })
		play(t, l, all, div24, `
			beta: addr P 10.44.0.8 -> error: …host alpha uses it; choose another address`)
		if got := all[1].blocksOf(div24).Owner(netip.MustParseAddr("10.44.0.9")); got != "id-beta" {
			t.Fatalf("%s has the address", got)
		}
		play(t, l, all, div24, `
			beta: addr P -> 10.44.0.251/24
			beta: again
			beta: addr P -> 10.44.0.252/24
			beta: addr P 10.44.0.9 -> 10.44.0.9/24
			alpha: free P 10.44.0.8 -> ok
			beta: addr P 10.44.0.8 -> 10.44.0.8/24
			beta: free P 10.44.0.9 -> ok
			beta: addr P -> 10.44.0.253/24`)
	})
}

// The owner transfers an address, the response is lost, and the owner is cut off before the retry. When the transfer
// becomes known, no other container gets the address.
func TestDividedLateTransferSurvivesPartition(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newSites(t, 2)
		play(t, l, all, div24, `
			alpha: pool local 10.44.0.0/24 space=blue -> P
			beta: pool local 10.44.0.0/24 space=blue -> P`)
		l.set(func() { l.lost = func(from string, answer bool) bool { return answer == (from == "beta") } })
		time.AfterFunc(500*time.Millisecond, func() { l.partition("alpha") })
		play(t, l, all, div24, `
			beta: addr P 10.44.0.9 -> error: …host alpha does not answer…`)
		l.set(func() { l.lost = nil })
		l.partition()
		time.Sleep(2 * time.Minute)
		play(t, l, all, div24, `
			beta: addr P -> 10.44.0.251/24
			beta: addr P 10.44.0.9 -> 10.44.0.9/24`)
	})
}

func TestDividedHostsWithSameIDAssignNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newSites(t, 3)
		play(t, l, all, div24, `
			alpha: pool local 10.44.0.0/24 space=blue -> P
			beta: pool local 10.44.0.0/24 space=blue -> P`)
		gamma := all[2]
		gamma.off()
		gamma.port.id = "id-alpha"
		gamma.on()
		play(t, l, all, div24, `
			gamma: pool local 10.44.0.0/24 space=blue -> error: …host alpha has this host's ID
			alpha: addr P -> error: …host gamma has this host's ID
			gamma: off
			alpha: addr P -> 10.44.0.1/24`)
	})
}

// A request for one address transfers only that address, and a host gets as many single addresses as it needs.
func TestDividedExplicitRequestTransfersOneAddress(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newSites(t, 2)
		play(t, l, all, div6, `
			alpha: pool local fd44::/64 space=blue -> P
			beta: pool local fd44::/64 space=blue -> P`)
		singles := tiertest.Size(t, 240, 100)
		for n := range singles {
			if n == 90 {
				play(t, l, all, div6, `
					alpha: addr P -> fd44::1/64
					alpha: addr P fd44::1001 -> fd44::1001/64
					beta: addr P -> …/64`)
			}
			a := fmt.Sprintf("fd44::%x", 0x1000+20*n)
			if got := all[1].do("addr " + div6 + " " + a); got != a+"/64" {
				t.Fatalf("%s: %s", a, got)
			}
		}
		if n := checkOwnership(t, all, div6); n != singles+3 {
			t.Errorf("%d addresses, want %d", n, singles+3)
		}
	})
}

func TestDividedHostsCanCreateSpaceConcurrently(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for range 5 {
			l, all := newSites(t, 3)
			var g sync.WaitGroup
			for _, s := range all {
				g.Go(func() {
					if got := s.do("pool local 10.44.0.0/24 space=blue"); got != div24 {
						t.Errorf("%s: %s", s.name, got)
					}
					if got := s.do("addr " + div24); strings.HasPrefix(got, "error") {
						t.Errorf("%s: %s", s.name, got)
					}
				})
			}
			g.Wait()
			checkOwnership(t, all, div24)
			l.partition()
		}
	})
}

func TestDividedStatusShowsOwnBlocksAndFreeAddresses(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l, all := newSites(t, 2)
		play(t, l, all, div24, `
			alpha: pool local 10.44.0.0/24 space=blue -> P
			alpha: gw P -> 10.44.0.1/24
			beta: pool local 10.44.0.0/24 space=blue -> P
			beta: addr P -> 10.44.0.251/24
			alpha: addr P -> 10.44.0.2/24`)
		for n, want := range []string{"[10.44.0.2-10.44.0.250] 248 10.44.0.1 blue", "[10.44.0.251-10.44.0.254] 3  blue"} {
			p := all[n].Status(t.Context()).Pools[0]
			if got := fmt.Sprint(p.Blocks, " ", p.Free, " ", p.Gateway, " ", p.Space); got != want {
				t.Errorf("%s shows %s, want %s", all[n].name, got, want)
			}
		}
		if b, err := json.Marshal(poolstatus.Pool{Blocks: []string{}}); err != nil || !strings.Contains(string(b), `"blocks":[]`) {
			t.Errorf("a host without a block shows %s, %v", b, err)
		}
	})
}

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
