package leases

import (
	"encoding/base64"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/dhcp"
)

// stubPool is a Pool in which no address is being written, and none is unused.
type stubPool struct{ sync.Mutex }

func (*stubPool) Settled(netip.Addr) bool       { return true }
func (*stubPool) Unused() func(netip.Addr) bool { return nil }

// weft requests no more leases per second than a server can handle.
func TestRenewSoonLimitsRenewalsPerSecond(t *testing.T) {
	now := time.Unix(1e9, 0)
	b := new(Manager).NewTable(new(stubPool), "lan0", "p", netip.MustParsePrefix("10.77.0.0/24"), netip.Prefix{})
	for n := range 3 * extendAtOnce {
		a := netip.AddrFrom4([4]byte{10, 77, 0, byte(100 + n)})
		b.Add(&Lease{Lease: dhcp.Lease{Address: netip.PrefixFrom(a, 24)}, Next: now.Add(time.Hour)})
	}
	b.renewSoon(now, func(*Lease) bool { return true })
	for _, tc := range []struct {
		within time.Duration
		want   int
	}{{0, extendAtOnce}, {time.Second, 2 * extendAtOnce}, {2 * time.Second, 3 * extendAtOnce}} {
		n := 0
		for _, l := range b.All() {
			if !l.Next.After(now.Add(tc.within)) {
				n++
			}
		}
		if n != tc.want {
			t.Errorf("%d leases are due within %s, not %d", n, tc.within, tc.want)
		}
	}
}

// A request without a reply is retried after half of the time until T2 and, after T2, half of the time until expiry.
func TestRenewalRetriesAfterHalfOfRemainingTime(t *testing.T) {
	now := time.Unix(1e9, 0)
	b := (&Manager{now: func() time.Time { return now }}).NewTable(new(stubPool), "lan0", "p", netip.MustParsePrefix("10.77.0.0/24"), netip.Prefix{})
	for age, want := range map[time.Duration]time.Duration{
		30 * time.Minute: 10 * time.Minute, 49 * time.Minute: time.Minute, 50 * time.Minute: 5 * time.Minute, 59 * time.Minute: time.Minute,
	} {
		l := &Lease{Lease: dhcp.Lease{Granted: now.Add(-age), Renew: 30 * time.Minute, Rebind: 50 * time.Minute, Valid: time.Hour}}
		b.noteLocked(l, dhcp.Lease{}, dhcp.ErrSilent)
		if got := l.Next.Sub(now); got != want {
			t.Errorf("after %s: again in %s, not in %s", age, got, want)
		}
	}
}

func TestRenewalTimesOfSimultaneousLeasesAreJittered(t *testing.T) {
	granted := time.Unix(1e9, 0)
	seen := map[time.Duration]bool{}
	for range 100 {
		d := dueAt(dhcp.Lease{Granted: granted, Renew: 30 * time.Minute, Rebind: 50 * time.Minute, Valid: time.Hour}).Sub(granted)
		seen[d] = true
		if d < 27*time.Minute || d > 30*time.Minute {
			t.Errorf("after %s", d)
		}
	}
	if len(seen) < 50 {
		t.Errorf("%d times for 100 leases", len(seen))
	}
}

// A container that is recreated after an upgrade has the client identity that the first release stored.
func TestClientIdentityIsStableAcrossReleases(t *testing.T) {
	duid, err := base64.StdEncoding.DecodeString("AAQnR1kE9QWKvrcH/nV6lwxw")
	if err != nil {
		t.Fatal(err)
	}
	s := (&Manager{duid: duid}).Client("dhcp=dh0", "1", [6]byte{})
	if s.IAID != 3444341430 || s.MAC != [6]byte{254, 214, 156, 172, 134, 170} || !slices.Equal(s.DUID, duid) {
		t.Errorf("%+v", s)
	}
}

// If a server treats two clients as one, an offer that one of them turns down would be lost to the other.
func TestSameClientMatchesByMACOrClientID(t *testing.T) {
	a, b := dhcp.Identity{MAC: [6]byte{2, 1}}, dhcp.Identity{MAC: [6]byte{2, 2}}
	if sameClient(a, b) || !sameClient(a, a) {
		t.Error("by MAC address")
	}
	a.ClientID = []byte("\x00web")
	if sameClient(a, b) || sameClient(b, a) {
		t.Error("one has a client identifier")
	}
	b.ClientID = []byte("\x00web")
	if !sameClient(a, b) {
		t.Error("by client identifier")
	}
}
