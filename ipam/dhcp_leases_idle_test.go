package ipam

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/ipam/internal/dhcprules"
)

// runService starts a container, and stops it late enough for it to keep its lease.
func (l *dhcpHost) runService(name, ip, address string) {
	l.tb.Helper()
	l.startContainer(name, ip, address)
	l.after(dhcprules.BriefRun)
	l.stopContainers(address)
}

// orderSays executes an order, and fails the test unless its message or error contains want.
func (l *dhcpHost) orderSays(o Order, want string) {
	l.tb.Helper()
	done, err := l.Execute(l.tb.Context(), o)
	if !strings.Contains(fmt.Sprint(done, err), want) {
		l.tb.Fatalf("%+v: %q, %v; want %q", o, done, err, want)
	}
}

// wantAtServer fails the test unless the server has leased exactly these addresses.
func (l *dhcpHost) wantAtServer(addresses ...string) {
	l.tb.Helper()
	same := len(addresses) == len(l.server.leases)
	for _, a := range addresses {
		_, leased := l.server.holder(netip.MustParseAddr(a))
		same = same && leased
	}
	if !same {
		l.tb.Fatalf("the server has %v, want %v", l.server.leases, addresses)
	}
}

func TestTypedAddressWinsOverOwnIdleLease(t *testing.T) {
	l := newDHCPHost(t, nil)
	l.runService("db", "", firstLeased)
	l.runService("db", "10.77.0.105", "10.77.0.105")
	l.orderSays(Order{Do: "reserve", Name: "db", Address: netip.MustParseAddr("10.77.0.106")}, "is reserved")
	l.startContainer("db", "", "10.77.0.106")
	l.wantAtServer("10.77.0.106")
}

func TestRefusedAddressCostsNoIdleLease(t *testing.T) {
	l := newDHCPHost(t, nil)
	l.runService("db", "", firstLeased)
	l.startContainer("db", "10.77.0.20", "error: refused")
	l.wantAtServer(firstLeased)
	l.reboot(time.Minute, dhcp.ErrSilent)
	l.startContainer("db", "", firstLeased)
}

func TestTypedAddressDisplacesStoppedContainer(t *testing.T) {
	for name, newNetwork := range map[string]func(l *dhcpHost) string{
		"same network":   func(*dhcpHost) string { return leasedPool },
		"second network": func(l *dhcpHost) string { return l.up("lan0") },
		"network created again": func(l *dhcpHost) string {
			l.down(leasedPool, firstLeased)
			return l.up("lan0")
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := newDHCPHost(t, nil)
			l.runService("pihole", firstLeased, firstLeased)
			if got := l.addressFor(newNetwork(l), "adguard", firstLeased); got != firstLeased+"/24" {
				t.Fatal(got)
			}
			l.restart()
			if got := fmt.Sprint(l.displacedStatus()); got != "[{pihole 10.77.0.100 adguard}]" {
				t.Errorf("displaced: %s", got)
			}
			l.startContainer("pihole", firstLeased, "error: address 10.77.0.100 of pool 10.77.0.0/24: container adguard")
			l.startContainer("pihole", "", secondLeased)
			if got := l.displacedStatus(); len(got) > 0 {
				t.Errorf("displaced after its start: %v", got)
			}
		})
	}
}

func TestReservationAndPinOfOtherNameKeepTheirIdleLeases(t *testing.T) {
	l := newDHCPHost(t, map[string]string{"reserve.db": secondLeased})
	l.startContainer("", "", firstLeased)
	l.orderPin("pin", firstLeased)
	l.stopContainers(firstLeased)
	l.runService("web", firstLeased, firstLeased)
	l.runService("db", "", secondLeased)
	for _, pool := range []string{leasedPool, l.up("lan0")} {
		for address, want := range map[string]string{firstLeased: "pinned for web", secondLeased: "reserved for db"} {
			if got := l.addressFor(pool, "other", address); !strings.Contains(got, want) {
				t.Errorf("--ip %s in %s: %s, want %q", address, pool, got, want)
			}
		}
	}
	l.orderSays(Order{Do: "release", Removed: true}, "no removed container has a lease")
	l.wantAtServer(firstLeased, secondLeased)
}

func TestReservedAddressIsNotLeasedToItsFormerName(t *testing.T) {
	l := newDHCPHost(t, nil)
	l.runService("db", "", firstLeased)
	l.orderSays(Order{Do: "reserve", Name: "web", Address: netip.MustParseAddr(firstLeased)}, "is reserved")
	l.startContainer("db", "", secondLeased)
	l.wantAtServer(secondLeased)
	l.startContainer("web", "", firstLeased)
}

func TestForgetReleasesOnlyIdleLeases(t *testing.T) {
	l := newDHCPHost(t, nil)
	l.runService("a", "", firstLeased)
	l.runService("b", "", secondLeased)
	l.startContainer("c", "", "10.77.0.102")
	l.orderSays(Order{Do: "forget", Name: "a"}, "is released")
	l.orderSays(Order{Do: "forget", Name: "c"}, "nothing is kept")
	l.wantAtServer(secondLeased, "10.77.0.102")
	l.down(leasedPool, "10.77.0.102")
	l.orderSays(Order{Do: "forget", Address: netip.MustParseAddr(secondLeased)}, "is released")
	l.wantAtServer()
}

// failReleases makes each release fail with err, or succeed again if it is nil.
func (s *modelServer) failReleases(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.releaseError = err
}

func TestForgetCanBeRepeatedAfterFailedRelease(t *testing.T) {
	l := newDHCPHost(t, nil)
	l.runService("a", "", firstLeased)

	l.server.failReleases(errors.New("the link has no carrier"))
	l.orderSays(Order{Do: "forget", Name: "a"}, "the release failed")
	l.wantAtServer(firstLeased)

	l.server.failReleases(nil)
	l.orderSays(Order{Do: "forget", Name: "a"}, "is released at the DHCP server")
	l.wantAtServer()
}

// A command that ran out of time on unanswered releases must get further when it is repeated.
func TestReleaseOfRemovedTriesEachLeaseOnce(t *testing.T) {
	l := newDHCPHost(t, nil)
	l.runService("a", "", firstLeased)
	l.server.failReleases(errors.New("the server does not reply"))
	l.orderSays(Order{Do: "release", Removed: true}, "the release failed")
	l.orderSays(Order{Do: "release", Removed: true}, "no removed container has a lease")
}

func TestJobsDoNotFillServer(t *testing.T) {
	l := newDHCPHost(t, nil)
	l.runService("db", "", firstLeased)
	l.startContainer("job-0", "", secondLeased)
	mac := l.macAt(secondLeased)
	l.stopContainers(secondLeased)
	for n := range leasedSize {
		l.startContainer(fmt.Sprint("job-", n+1), "", secondLeased)
		l.stopContainers(secondLeased)
	}
	l.wantAtServer(firstLeased)

	l.orderSays(Order{Do: "forget", Name: "db"}, "is released")
	l.startContainer("job-0", "", secondLeased)
	if got := l.macAt(secondLeased); got != mac {
		t.Errorf("the MAC address was %x, and is %x", mac, got)
	}
	l.stopContainers(secondLeased)
	l.wantAtServer(secondLeased) // the name has returned
}

func TestFullServerNamesIdleLeasesAndReleasesNone(t *testing.T) {
	l := newDHCPHost(t, nil)
	for n := range leasedSize {
		l.runService(fmt.Sprint("s", n), "", l.server.address(n).String())
	}
	got := l.addressFor(leasedPool, "new", "")
	if !strings.Contains(got, "s0, s1, s2, s3, s4 and 3 more, and `weft address release --removed`") || l.server.released > 0 {
		t.Errorf("%s; %d leases released", got, l.server.released)
	}
	l.orderSays(Order{Do: "release", Removed: true, Containers: []string{"s0"}}, "for s7 is released")
	l.wantAtServer(firstLeased)
	l.startContainer("s7", "", "10.77.0.107")
}

func TestPinEndsFirstRun(t *testing.T) {
	l := newDHCPHost(t, nil)
	l.startContainer("web", "", firstLeased)
	l.orderPin("pin", firstLeased)
	l.stopContainers(firstLeased)
	l.wantAtServer(firstLeased)
}

func TestForgetReleasesHostBoundLeaseOfSlot(t *testing.T) {
	l := newDHCPHost(t, nil)
	l.runService("web.1", "", firstLeased)
	l.orderSays(Order{Do: "forget", Name: "web.1"}, "is released")
	l.wantAtServer()
}
