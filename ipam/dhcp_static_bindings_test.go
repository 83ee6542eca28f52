package ipam

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/ipam/options"
)

const piholeAddress = "10.77.0.20"

// newHostAfterStaticReservation reserves a static address for pihole, and creates the network again.
func newHostAfterStaticReservation(t *testing.T) *dhcpHost {
	t.Helper()
	l := newDHCPHost(t, nil)
	l.orderSays(staticOrder("10.77.0.2", "10.77.0.49"), "is static")
	l.orderSays(Order{Do: "reserve", Name: "pihole", Address: netip.MustParseAddr(piholeAddress)}, "is reserved")
	l.down(leasedPool, piholeAddress)
	l.up("lan0")
	return l
}

func TestStaticReservationOutlivesNetwork(t *testing.T) {
	l := newHostAfterStaticReservation(t)
	server := l.reboot(time.Minute, dhcp.ErrSilent)
	for range 2 {
		l.runService("pihole", "", piholeAddress)
	}
	if n := server.requests.Load(); n > 0 {
		t.Errorf("%d requests to the server", n)
	}
}

func TestNameThatLosesStaticAddressGetsLease(t *testing.T) {
	for name, lose := range map[string]func(*dhcpHost){
		"forgotten":       func(l *dhcpHost) { l.orderSays(Order{Do: "forget", Name: "pihole"}, "nothing is kept") },
		"a device has it": func(l *dhcpHost) { l.devicesAt(piholeAddress) },
		"--ip in a removed network": func(l *dhcpHost) {
			l.startContainer("db", piholeAddress, piholeAddress)
			l.down(leasedPool, piholeAddress)
			l.up("lan0")
		},
		"--ip in a second network": func(l *dhcpHost) {
			l.runService("pihole", "", piholeAddress)
			second := l.up("lan0")
			l.addressFor(second, "db", piholeAddress)
			l.do("free " + second + " " + piholeAddress)
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := newHostAfterStaticReservation(t)
			lose(l)
			l.startContainer("pihole", "", firstLeased)
		})
	}
}

func TestFallbackAddressInStaticRangeEndsWithOutage(t *testing.T) {
	l := newDHCPHost(t, map[string]string{"dhcp_fallback": "10.77.0.41-44"})
	l.orderSays(staticOrder("10.77.0.2", "10.77.0.49"), "is static")
	l.reboot(time.Minute, dhcp.ErrSilent)
	l.runService("web", "", "10.77.0.41")
	l.reboot(time.Minute, nil)
	l.startContainer("web", "", firstLeased)
}

func TestDHCPOptionForKeptStaticAddressNamesRemedy(t *testing.T) {
	l := newDHCPHost(t, nil)
	l.orderSays(staticOrder("10.77.0.2", "10.77.0.49"), "is static")
	l.runService("pihole", piholeAddress, piholeAddress)
	l.startContainer("pihole", "", piholeAddress)
	subnet, a := netip.MustParsePrefix(leasedSubnet), netip.MustParseAddr(piholeAddress)
	err := l.SetDHCPClient(t.Context(), "lan0", subnet, a, options.MAC{}, map[string]string{"hostname": "dns"})
	if err == nil || !strings.Contains(err.Error(), "`weft address forget pihole`") {
		t.Fatal(err)
	}
	l.stopContainers(piholeAddress)
	l.orderSays(Order{Do: "forget", Name: "pihole"}, "nothing is kept")
	l.startContainer("pihole", "", firstLeased)
}

func TestLeasedContainerDoesNotReturnToStaticAddress(t *testing.T) {
	for _, staleBinding := range []bool{false, true} {
		l := newHostAfterStaticReservation(t)
		l.runService("pihole", "", piholeAddress)
		l.startContainer("pihole", firstLeased, firstLeased)
		l.restart()
		l.after(time.Minute)
		l.stopContainers(firstLeased)
		if staleBinding {
			l.bind(t.Context(), l.only(), netip.MustParseAddr(piholeAddress), addressRequest{name: "pihole"})
		}
		l.runService("pihole", "", firstLeased)
		l.down(leasedPool, firstLeased)
		l.up("lan0")
		l.startContainer("pihole", "", firstLeased)
	}
}

func TestStaticReservationReplacesLeaseInNextNetwork(t *testing.T) {
	l := newDHCPHost(t, nil)
	l.runService("pihole", "", firstLeased)
	l.startContainer("pihole", "", firstLeased)
	l.orderSays(staticOrder("10.77.0.2", "10.77.0.49"), "is static")
	l.orderSays(Order{Do: "reserve", Name: "pihole", Address: netip.MustParseAddr(piholeAddress)}, "is reserved")
	l.down(leasedPool, firstLeased)
	l.up("lan0")
	l.startContainer("pihole", "", piholeAddress)
}

func TestRefusedStaticAddressStaysWithItsName(t *testing.T) {
	for _, network := range []string{"removed", "same", "other"} {
		t.Run(network, func(t *testing.T) {
			l := newHostAfterStaticReservation(t)
			id := leasedPool
			if network != "removed" {
				l.runService("pihole", "", piholeAddress)
			}
			if network == "other" {
				id = l.up("lan0")
			}
			l.devicesAt(piholeAddress)
			if got := l.addressFor(id, "db", piholeAddress); !strings.Contains(got, "a printer has it") {
				t.Fatal(got)
			}
			l.devicesAt()
			l.startContainer("pihole", "", piholeAddress)
		})
	}
}
