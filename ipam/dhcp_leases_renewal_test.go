package ipam

import (
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/dhcp"
)

// While this machine is suspended, the server's clock goes on, but Go's monotonic clock does not.
func TestLeaseTimersCountTimeInSuspend(t *testing.T) {
	l := newDHCPHost(t, nil)
	slept := 3 * time.Hour // suspend time from before the process started does not count
	l.dhcp.Asleep = func() time.Duration { return slept }
	l.addressFor(leasedPool, "", "")
	l.dhcp.CheckResume(t.Context())
	if at, ok := l.dhcp.Next(); !ok || !l.atT1(at) {
		t.Fatalf("due at %v, now is %v", at, l.clock)
	}
	// The machine is awake and asleep in turn for half an hour, which is half of the lease.
	l.clock = l.clock.Add(10 * time.Minute)
	slept += 20 * time.Minute
	for range 2 { // the suspend time is counted only once
		l.dhcp.CheckResume(t.Context())
		if at, ok := l.dhcp.Next(); !ok || at.After(l.clock) || at.Before(l.clock.Add(-3*time.Minute)) {
			t.Errorf("due at %v, now is %v", at, l.clock)
		}
	}
	var running sync.WaitGroup
	l.dhcp.ExtendDue(t.Context(), &running)
	running.Wait()
	if l.server.asked != 1 {
		t.Errorf("asked %d times for more time", l.server.asked)
	}
	// After a night, the lease has expired and is requested as a new one.
	slept += 8 * time.Hour
	l.dhcp.CheckResume(t.Context())
	p := l.only()
	for _, x := range p.leases.All() {
		if end := x.Expires(); !end.Equal(l.clock.Add(-7 * time.Hour)) {
			t.Errorf("ends %v, now is %v", end, l.clock)
		}
	}
	l.dhcp.ExtendDue(t.Context(), &running)
	running.Wait()
	if at, ok := l.dhcp.Next(); !ok || !l.atT1(at) || l.server.asked != 1 {
		t.Errorf("due at %v, now is %v, asked %d times for more time", at, l.clock, l.server.asked)
	}
}

// atT1 reports whether a lease that was just granted is to be extended at this time.
func (l *dhcpHost) atT1(at time.Time) bool {
	d := at.Sub(l.clock)
	return d >= 27*time.Minute && d <= 30*time.Minute
}

// due returns the number of leases that are due within d.
func (l *dhcpHost) due(d time.Duration) (n int) {
	for _, x := range l.only().leases.All() {
		if !x.Next.After(l.clock.Add(d)) {
			n++
		}
	}
	return n
}

const atOnce = 8 // the number of leases that are requested per second

// A link that was unplugged may be in another LAN now. All of its leases are requested again, but not all at the same
// time.
func TestLeasesAreRenewedWhenCarrierReturns(t *testing.T) {
	l := newDHCPHost(t, nil)
	for range leasedSize {
		l.addressFor(leasedPool, "", "")
	}
	look := func(carrier uint32, want int) {
		t.Helper()
		l.server.carrier = carrier
		l.dhcp.CheckResume(t.Context())
		if n := l.due(0); n != want {
			t.Errorf("carrier %d: %d leases are due, not %d", carrier, n, want)
		}
	}
	look(6, 0) // the first check only records the carrier state
	look(6, 0)
	look(7, 0) // without a carrier, no server could reply
	look(8, atOnce)
	l.run()
	look(8, 0)
	look(10, atOnce) // the carrier was lost and came back between two checks
}

// When a server renews the first lease after an outage, the other leases are renewed too. They would otherwise wait for
// up to half of their remaining time.
func TestAllLeasesAreRenewedWhenDHCPServerReturns(t *testing.T) {
	l := newDHCPHost(t, nil)
	l.addressFor(leasedPool, "", "")
	l.clock = l.clock.Add(5 * time.Minute)
	l.addressFor(leasedPool, "", "")
	answers := l.server.step
	l.server.step = func(func() error) error { return dhcp.ErrSilent }
	l.clock = l.clock.Add(30 * time.Minute)
	l.run() // both extensions fail; the first lease has 15 minutes until T2, the other 20
	if n := l.due(7 * time.Minute); n != 0 {
		t.Fatalf("%d leases are asked for again at once", n)
	}
	l.server.step = answers
	l.clock = l.clock.Add(8 * time.Minute)
	l.run() // the first lease is renewed
	if n := l.due(0); n != 1 {
		t.Errorf("%d leases are due, not the other one", n)
	}
	l.run()
	if n := l.due(20 * time.Minute); n != 0 {
		t.Errorf("%d leases are due again", n)
	}
}

// A server that was down has lost its leases and, like dnsmasq, ignores requests to renew them. When it serves the next
// container, the other leases are requested again.
func TestLeasesAreReacquiredWhenServerReturnsEmpty(t *testing.T) {
	l := newDHCPHost(t, nil)
	for range 3 {
		l.addressFor(leasedPool, "", "")
	}
	answers := l.server.step
	l.server.step = func(func() error) error { return dhcp.ErrSilent }
	l.clock = l.clock.Add(time.Minute)
	if got := l.addressFor(leasedPool, "", ""); !strings.Contains(got, dhcp.ErrSilent.Error()) {
		t.Fatal(got)
	}
	l.server.step = answers
	l.server.forgetful = true
	clear(l.server.leases)
	l.clock = l.clock.Add(time.Minute)
	l.server.leases[l.server.address(0)] = serverLease{foreignClient, l.clock.Add(time.Hour)}
	l.server.alwaysOffered = l.server.address(5)
	l.addressFor(leasedPool, "", "")
	l.server.alwaysOffered = netip.Addr{}
	if n := l.due(0); n != 3 {
		t.Errorf("%d leases are due, not those of before", n)
	}
	l.run()
	p := l.only()
	for n := range 3 {
		a := l.server.address(n)
		if holder, _ := l.server.holder(a); (holder == p.leases.At(a).Identity.IAID) != (n > 0) || (p.leases.At(a).LastError == "") != (n > 0) {
			t.Errorf("%s: %d has it; %q", a, holder, p.leases.At(a).LastError)
		}
	}
}

func TestRenewalIsRecordedWhenDiskWorksAgain(t *testing.T) {
	for name, silent := range map[string]bool{"server replies": false, "server is silent": true} {
		t.Run(name, func(t *testing.T) {
			l := newDHCPHost(t, nil)
			l.addressFor(leasedPool, "web", "")
			l.clock = l.clock.Add(30 * time.Minute)
			l.f.dead = true
			l.run()
			l.f.dead = false
			if silent {
				l.server.step = func(func() error) error { return dhcp.ErrSilent }
			}
			l.clock = l.clock.Add(time.Minute)
			l.run()
			if l.due(time.Minute) > 0 {
				t.Error("the recorded lease is due again")
			}
			inMemory := l.only().leases.All()[0].Expires()
			l.restart()
			if onDisk := l.only().leases.All()[0].Expires(); !onDisk.Equal(inMemory) {
				t.Errorf("the lease ends %v, but on disk %v", inMemory, onDisk)
			}
		})
	}
}
