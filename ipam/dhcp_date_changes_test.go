package ipam

import (
	"testing"
	"time"

	"github.com/weftnet/weft/internal/clock"
	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/ipam/internal/dhcprules"
)

// forEachDateStep runs a test on a host whose clock has a monotonic reading, with a function that sets the date.
func forEachDateStep(t *testing.T, test func(t *testing.T, l *dhcpHost, setDate func())) {
	t.Helper()
	const year = 365 * 24 * time.Hour
	for _, step := range []time.Duration{-year, -time.Hour, time.Hour, year} {
		t.Run(step.String(), func(t *testing.T) {
			l := newMonotonicHost(t)
			test(t, l, func() { l.stepDate(step) })
		})
	}
}

func newMonotonicHost(t *testing.T) *dhcpHost {
	t.Helper()
	l := newDHCPHost(t, nil)
	l.clock = time.Now()
	l.restart()
	return l
}

func (l *dhcpHost) stepDate(step time.Duration) {
	l.clock = clock.ShiftDate(l.clock, step)
	l.dhcp.FollowDate(l.tb.Context())
}

// suspend lets time pass that the monotonic clock misses. The renewal loop does not notice it yet.
func (l *dhcpHost) suspend(d time.Duration) {
	total := l.dhcp.Asleep() + d
	l.dhcp.Asleep = func() time.Duration { return total }
	l.clock = clock.ShiftDate(l.clock, d)
}

// leaveIdleLease runs a container long enough for its lease to stay.
func (l *dhcpHost) leaveIdleLease() {
	l.tb.Helper()
	l.startContainer("web", "", firstLeased)
	l.after(dhcprules.BriefRun)
	l.stopContainers(firstLeased)
}

func (l *dhcpHost) wantIdleLeases(when string, want int) {
	l.tb.Helper()
	if got := l.idleLeasesStatus(); len(got) != want {
		l.tb.Errorf("%s: the idle leases are %v, want %d", when, got, want)
	}
}

func TestRenewalTimeIgnoresStepsOfDate(t *testing.T) {
	forEachDateStep(t, func(t *testing.T, l *dhcpHost, setDate func()) {
		t.Helper()
		l.startContainer("web", "", firstLeased)
		setDate()
		for _, when := range []string{"after the step", "after a restart"} {
			if at, ok := l.dhcp.Next(); !ok || !l.atT1(at) {
				t.Errorf("%s: due in %s", when, at.Sub(l.clock))
			}
			shown := l.only().leases.Status().Leases[0].Expires
			if want := l.clock.UTC().Add(time.Hour); !shown.Equal(want) {
				t.Errorf("%s: expires %s, want %s", when, shown, want)
			}
			l.restart()
		}
	})
}

func TestLoadedLeaseIsDueAfterDateIsSetBack(t *testing.T) {
	l := newMonotonicHost(t)
	l.startContainer("web", "", firstLeased)
	l.restart()
	l.stepDate(-time.Hour)
	if at, ok := l.dhcp.Next(); !ok || !l.atT1(at) {
		t.Errorf("due in %s", at.Sub(l.clock))
	}
}

func TestIdleLeaseExpiresOnTimeDespiteStepsOfDate(t *testing.T) {
	forEachDateStep(t, func(_ *testing.T, l *dhcpHost, setDate func()) {
		l.leaveIdleLease()
		setDate()
		l.wantIdleLeases("after the step", 1)
		l.reboot(50*time.Minute, dhcp.ErrSilent)
		l.wantIdleLeases("after a reboot", 1)
		l.reboot(10*time.Minute, dhcp.ErrSilent)
		l.wantIdleLeases("after the lease time", 0)
	})
}

func TestIdleLeaseExpiresDuringSuspend(t *testing.T) {
	l := newMonotonicHost(t)
	l.leaveIdleLease()
	l.suspend(40 * time.Minute)
	l.dhcp.FollowDate(t.Context())
	l.wantIdleLeases("after a short suspend", 1)
	l.suspend(20 * time.Minute)
	l.dhcp.Servers = &outage{modelServer: l.server, err: dhcp.ErrSilent}
	l.startContainer("web", "", noServer) // The renewal loop has not noticed the suspend yet.
}

func TestIdleLeaseExpiresIfNetworkIsRemovedRightAfterSuspend(t *testing.T) {
	l := newMonotonicHost(t)
	l.leaveIdleLease()
	l.suspend(40 * time.Minute)
	l.do("unpool " + leasedPool)
	l.wantIdleLeases("after the suspend", 1)
	l.clock = l.clock.Add(20 * time.Minute)
	l.wantIdleLeases("after the lease time", 0)
}

// The stored date of the lease already includes the suspend.
func TestIdleLeaseOfRemovedNetworkAgesOnceBySuspend(t *testing.T) {
	l := newMonotonicHost(t)
	l.leaveIdleLease()
	l.do("unpool " + leasedPool)
	l.suspend(40 * time.Minute)
	l.up("lan0")
	l.dhcp.Servers = &outage{modelServer: l.server, err: dhcp.ErrSilent}
	l.startContainer("web", "", firstLeased)
}

// A board without a battery boots with an earlier date, and gets the right one later.
func TestIdleLeaseHasItsAgeOnceDateIsCorrectedAfterBoot(t *testing.T) {
	const decade = 10 * 365 * 24 * time.Hour
	for name, c := range map[string]struct {
		downtime, behind time.Duration
		want             int
	}{
		"date of the shutdown": {downtime: 2 * time.Hour, behind: 2 * time.Hour, want: 0},
		"short outage":         {downtime: time.Minute, behind: decade, want: 1},
		"long outage":          {downtime: 2 * time.Hour, behind: decade, want: 0},
	} {
		t.Run(name, func(t *testing.T) {
			l := newMonotonicHost(t)
			l.leaveIdleLease()
			l.clock = clock.ShiftDate(l.clock, -c.behind)
			l.reboot(c.downtime, dhcp.ErrSilent)
			l.wantIdleLeases("with the wrong date", 1)
			l.stepDate(c.behind)
			l.wantIdleLeases("with the right date", c.want)
		})
	}
}
