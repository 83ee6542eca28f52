package ipam

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/internal/testutil/drivertest"
	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/options"
)

const slotOrigin = "swarm=" + leasedSubnet

// taskName returns the container name of the nth task of slot web.1.
func taskName(n int) string { return fmt.Sprintf("web.1.%025d", n) }

// wantOrigin fails the test unless an address has the MAC address that is derived from a name and an origin.
func (l *dhcpHost) wantOrigin(address, name, origin string) {
	l.tb.Helper()
	if l.macAt(address) != l.dhcp.Client(origin, leases.NameKey(name), options.MAC{}).MAC {
		l.tb.Errorf("%s lacks the MAC address of %s in %s", address, name, origin)
	}
}

// Nodes of all releases must derive the same client.
func TestSlotClientIsIndependentOfHost(t *testing.T) {
	c := newDHCPHost(t, nil).dhcp.Client(slotOrigin, leases.NameKey("web.1"), options.MAC{})
	const want = "6e58406724be f49b4fd0 00048ca82121addec7d085e115a2779d68f1"
	if got := fmt.Sprintf("%x %08x %x", c.MAC, c.IAID, c.DUID); got != want {
		t.Errorf("MAC address, IAID and DUID are %s, want %s", got, want)
	}
}

func TestOverlappingTaskGetsSecondAddressOfSlot(t *testing.T) {
	l := newDHCPHost(t, nil)
	l.startContainer(taskName(1), "", firstLeased)
	l.wantOrigin(firstLeased, "web.1", slotOrigin)
	l.startContainer(taskName(2), "", secondLeased)
	l.wantOrigin(secondLeased, "web.1-2", slotOrigin)
	l.stopContainers(secondLeased)

	other := newDHCPHost(t, nil)
	other.dhcp.Servers = l.server
	other.networks.CheckFree = func(_ context.Context, _ netip.Prefix, a netip.Addr) error {
		if a.String() == firstLeased {
			return errors.New("in use")
		}
		return nil
	}
	other.startContainer(taskName(3), "", secondLeased)
	other.networks.CheckFree = drivertest.NoNetworks().CheckFree
	other.startContainer(taskName(4), "", firstLeased)
	if l.server.released != 0 {
		t.Errorf("%d leases were released", l.server.released)
	}
}

func TestSlotKeepsClientOfEarlierRelease(t *testing.T) {
	for _, recorded := range []bool{true, false} {
		l := newDHCPHost(t, nil)
		l.startContainer("web.1", "", firstLeased) // earlier releases treat a task like this container
		l.down(leasedPool, firstLeased)
		if !recorded {
			must(t, l.bolt.DeletePrefix(t.Context(), "ipam/dhcp-clients/"))
		}
		l.restart()
		for n := range 2 {
			l.up("lan0")
			l.startContainer(taskName(n), "", firstLeased)
			l.wantOrigin(firstLeased, "web.1", "dhcp=lan0")
			l.down(leasedPool, firstLeased)
		}
	}
}

func TestClientIDDUIDBindsSlotToHost(t *testing.T) {
	l := newDHCPHost(t, map[string]string{"client_id": "duid"})
	l.startContainer(taskName(1), "", firstLeased)
	l.wantOrigin(firstLeased, "web.1", "dhcp=lan0")
}

func TestSlotReusesLeaseOfStalePoolWithoutServer(t *testing.T) {
	l := newDHCPHost(t, nil)
	l.startContainer(taskName(1), "", firstLeased)
	l.reboot(time.Minute, dhcp.ErrSilent)
	l.ReleaseStalePool(t.Context(), leasedPool, nil)
	if id := l.up("lan0"); id != leasedPool {
		t.Fatalf("the network returns with pool %s", id)
	}
	l.startContainer(taskName(2), "", firstLeased)
}

func TestReservationAloneGivesSlotNoHostClient(t *testing.T) {
	l := newDHCPHost(t, map[string]string{"reserve.web.1": firstLeased})
	l.restart()
	l.startContainer(taskName(1), "", firstLeased)
	l.wantOrigin(firstLeased, "web.1", slotOrigin)
}

func TestForgetDeletesHostClientOfSlot(t *testing.T) {
	for name, c := range map[string]struct {
		options map[string]string
		removed bool
	}{
		"bound":           {},
		"reserved":        {options: map[string]string{"reserve.web.1": firstLeased}},
		"network removed": {removed: true},
		"no bindings":     {options: map[string]string{"keep": "0s"}, removed: true},
	} {
		t.Run(name, func(t *testing.T) {
			l := newDHCPHost(t, c.options)
			l.startContainer("web.1", "", firstLeased) // earlier releases treat a task like this container
			l.stopContainers(firstLeased)
			if c.removed {
				l.do("unpool " + leasedPool)
			}
			if done, err := l.Execute(t.Context(), Order{Do: "forget", Name: "web.1", Space: "dhcp=lan1"}); err == nil {
				t.Errorf("in another space: %s", done)
			}
			_, err := l.Execute(t.Context(), Order{Do: "forget", Name: "web.1"})
			must(t, err)
			if c.options["reserve.web.1"] != "" {
				clear(l.server.leases) // the router would refuse the address to another client
			}
			l.restart()
			if c.removed {
				l.up("lan0")
			}
			address := strings.TrimSuffix(l.addressFor(leasedPool, taskName(1), ""), "/24")
			l.wantOrigin(address, "web.1", slotOrigin)
		})
	}
}
