//go:build e2e

package daemon

import (
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"testing"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/dhcp/dhcptest"
	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/internal/testutil/releasetest"
	"github.com/weftnet/weft/internal/testutil/servetest"
)

// TestTypedAddressWinsOverIdleLeaseAtEachServer checks that real servers grant an address after weft's release.
func TestTypedAddressWinsOverIdleLeaseAtEachServer(t *testing.T) {
	t.Parallel()
	for _, kind := range []dhcptest.Kind{dhcptest.Dnsmasq, dhcptest.ISC, dhcptest.Kea, dhcptest.Udhcpd} {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			const first, second, third = "10.77.0.150", "10.77.0.160", "10.77.0.170"
			l := newLAN(t)
			server := dhcptest.Start(t, kind, l.router, l.config)
			l.start()
			pool, _, _ := l.pool("10.77.0.0/24", `"dhcp":"lan0"`)
			l.want("the first name", l.request(pool, first, "pihole"), first+"/24")
			l.release(pool, first)
			l.want("another name", l.request(pool, first, "adguard"), first+"/24")
			l.release(pool, first)
			if kind == dhcptest.Udhcpd { // it offers a MAC address only its last address, even after a release
				l.contains("another address", l.request(pool, second, "adguard"), "it offers "+first+" instead")
				return
			}
			l.want("another address", l.request(pool, second, "adguard"), second+"/24")
			l.release(pool, second)
			l.mustRun("address", "reserve", "adguard", third)
			l.want("a reservation", l.request(pool, "", "adguard"), third+"/24")
			granted(t, server, 1)
		})
	}
}

// With client_id=mac, the server learns only at CreateEndpoint that it knows the client by another address.
func TestChosenMACGetsAnotherTypedAddress(t *testing.T) {
	t.Parallel()
	const mac = "02:00:00:00:00:33"
	l := newLAN(t)
	server := dhcptest.Start(t, dhcptest.Kea, l.router, l.config)
	pool := l.startWithNetwork(`"dhcp":"lan0","client_id":"mac"`)
	l.want("the first address", l.runOnce(pool, "pihole", "10.77.0.150", mac), "")
	l.mustRun("address", "forget", "pihole")
	granted(t, server, 0)
	l.want("another name and address", l.runOnce(pool, "adguard", "10.77.0.160", mac), "")
}

// The server would grant the device's address, and the container would lose its own.
func TestDevicesAddressIsNotRequestedDespiteOffer(t *testing.T) {
	t.Parallel()
	const own, printer = "10.77.0.150", "10.77.0.160"
	l := newLAN(t)
	dhcptest.Start(t, dhcptest.Kea, l.router, l.config)
	l.router.Exec("ip", "address", "add", printer+"/32", "dev", "lo")
	pool := l.startWithNetwork(`"dhcp":"lan0"`)
	l.want("its own address", l.runOnce(pool, "wiki", own, ""), "")
	l.contains("a mistyped address", l.runOnce(pool, "wiki", printer, ""), "used on the LAN")
	l.want("without --ip", l.request(pool, "", "wiki"), own+"/24")
}

// dnsmasq would grant the typed address, and then refuse every renewal.
func TestTypedAddressIsRefusedIfServerReservesAnotherForMAC(t *testing.T) {
	t.Parallel()
	const reserved, typed, mac = "10.77.0.170", "10.77.0.160", "02:00:00:00:00:33"
	l := newLAN(t)
	l.config.Reservations = []dhcptest.Reservation{{MAC: mac, Address: netip.MustParseAddr(reserved)}}
	dhcptest.Start(t, dhcptest.Dnsmasq, l.router, l.config)
	pool := l.startWithNetwork(`"dhcp":"lan0"`)
	l.contains("the first start", l.runOnce(pool, "nas", typed, mac), "use --ip "+reserved)
	l.contains("the second start", l.runOnce(pool, "nas", typed, mac), adviceOnReservation(reserved, mac))
	l.want("the reserved address", l.runOnce(pool, "nas", reserved, mac), "")
}

// The container has no --mac-address, and the router knows it by its name.
func TestErrorNamesRoutersReservationWithoutChosenMAC(t *testing.T) {
	t.Parallel()
	const reserved, typed = "10.77.0.170", "10.77.0.160"
	l := newLAN(t)
	l.config.Reservations = []dhcptest.Reservation{{Name: "nas", Address: netip.MustParseAddr(reserved)}}
	dhcptest.Start(t, dhcptest.Dnsmasq, l.router, l.config)
	pool := l.startWithNetwork(`"dhcp":"lan0"`)
	l.contains("the start", l.runOnce(pool, "nas", typed, ""), "if the router reserves "+reserved)
}

// adviceOnReservation returns the words in which an error names the server's reservation.
func adviceOnReservation(address, mac string) string {
	return fmt.Sprintf("if the router reserves %s for MAC address %s, give the container that address", address, mac)
}

// serveRelease stops the running plugin, and starts the given program.
func (l *lan) serveRelease(program string) {
	l.t.Helper()
	if l.Plugin != nil {
		l.Stop(l.t)
	}
	cmd := servetest.ServeCommand(l.dir)
	cmd.Path = program
	l.host.Do(func() { l.Plugin = servetest.StartCommand(l.t, l.dir, cmd) })
	l.AwaitServing(l.t)
}

// Release 1.2.0 starts such a container, which then stays down after the upgrade and a reboot.
func TestErrorNamesRoutersReservationAfterUpgradeAndReboot(t *testing.T) {
	t.Parallel()
	before := releasetest.Build(t, releasetest.ThirdStable)
	const reserved, typed, mac = "10.77.0.170", "10.77.0.160", "02:00:00:00:00:33"
	h := newLAN(t)
	h.config.Reservations = []dhcptest.Reservation{{MAC: mac, Address: netip.MustParseAddr(reserved)}}
	dhcptest.Start(t, dhcptest.Dnsmasq, h.router, h.config)
	h.serveRelease(before)
	pool, subnet, gateway := h.pool("10.77.0.0/24", `"dhcp":"lan0"`)
	h.network(subnet, gateway)
	h.Must(t, "NetworkDriver.CreateEndpoint", fmt.Sprintf(`{"NetworkID":%q,"EndpointID":%q,"Interface":{"Address":%q,"MacAddress":%q},"Options":{}}`,
		netID, servetest.HexID("first run"), h.request(pool, typed, "nas"), mac))
	h.serveRelease(servetest.Program)

	// After a reboot, the container and the records of endpoints are gone, and the boot ID is another.
	h.Kill()
	h.host.Exec("sh", "-ec", `rm "$0"/run-*.db; ip link del "$1"`, h.dir, record.PeerEnd(servetest.HexID("first run")))
	records, err := store.Open(filepath.Join(h.dir, "weft.db"), store.Options{})
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(records.Set(t.Context(), "host/boot", []byte("earlier")), records.Close()); err != nil {
		t.Fatal(err)
	}
	h.start()
	h.release(pool, typed) // Docker cleans up the endpoint of the previous boot.
	h.contains("after the reboot", h.runOnce(pool, "nas", typed, mac), adviceOnReservation(reserved, mac))
	h.want("the reserved address", h.runOnce(pool, "nas", reserved, mac), "")
}

// udhcpd holds the offer from which weft has learnt the subnet. With a range of two, it is one of the typed addresses.
func TestTypedAddressIsGrantedAfterItWasOfferedToSubnetProbe(t *testing.T) {
	t.Parallel()
	const first, second = "10.77.0.150", "10.77.0.151"
	l := newLAN(t)
	l.config.First = netip.MustParseAddr(first)
	l.config.Last = netip.MustParseAddr(second)
	l.config.OfferTime = time.Hour
	dhcptest.Start(t, dhcptest.Udhcpd, l.router, l.config)
	l.start()
	pool, _, _ := l.pool("10.77.0.0/24", `"dhcp":"lan0"`)
	l.want("the first address", l.request(pool, first, "pihole"), first+"/24")
	l.want("the second address", l.request(pool, second, "adguard"), second+"/24")
}
