//go:build e2e

package daemon

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/dhcp/dhcptest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// TestChosenMACHonorsDHCPReservation covers MAC addresses that users choose, which the engine sends only after it has
// requested the IP address. The server's reservation for the MAC address applies, or the error says what to do.
func TestChosenMACHonorsDHCPReservation(t *testing.T) {
	t.Parallel()
	for _, k := range []dhcptest.Kind{dhcptest.Dnsmasq, dhcptest.ISC, dhcptest.Kea} {
		t.Run(fmt.Sprint(k), func(t *testing.T) {
			t.Parallel()
			chosenMAC(t, k)
		})
	}
}

func chosenMAC(t *testing.T, k dhcptest.Kind) {
	t.Helper()
	const known, unknown = "02:00:00:00:00:33", "02:00:00:00:00:44"
	l := newLAN(t)
	l.config.Reservations = []dhcptest.Reservation{{MAC: known, Address: netip.MustParseAddr("10.77.0.33")}}
	server := dhcptest.Start(t, k, l.router, l.config)
	l.start()
	pool, subnet, gateway := l.pool("", `"dhcp":"lan0"`)
	if pool == "" {
		t.Fatal(subnet)
	}
	l.Must(t, "NetworkDriver.CreateNetwork", `{"NetworkID":"`+netID+`","Options":{"com.docker.network.generic":{"mode":"macvlan","parent":"lan0"}},`+
		`"IPv4Data":[{"AddressSpace":"weft-local","Pool":"`+subnet+`","Gateway":"`+gateway+`"}]}`)
	n := 0
	endpoint := func(address, mac string) (id, refusal string) {
		t.Helper()
		n++
		id = fmt.Sprintf("%012x", n) + strings.Repeat("e", 52)
		status, m := l.Call(t, "NetworkDriver.CreateEndpoint",
			fmt.Sprintf(`{"NetworkID":%q,"EndpointID":%q,"Interface":{"Address":%q,"MacAddress":%q},"Options":{}}`, netID, id, address, mac))
		if status != 200 {
			return id, fmt.Sprint(m["Err"])
		}
		return id, ""
	}
	gone := func(id, address string) {
		t.Helper()
		l.Must(t, "NetworkDriver.DeleteEndpoint", fmt.Sprintf(`{"NetworkID":%q,"EndpointID":%q}`, netID, id))
		l.release(pool, address)
	}
	leasedTo := func(address, mac string) {
		t.Helper()
		waittest.Until(t, "the server logs "+mac, func() bool { return strings.Contains(server.Log(), mac) })
		if _, ok := server.Leases()[first(address)]; !ok && k != dhcptest.ISC { // ISC's server has no leases for reserved addresses
			t.Errorf("the server has leased %s to somebody else than %s, or not at all", address, mac)
		}
		for _, lease := range l.leases().Leases {
			if lease.Address == first(address) && lease.MAC != mac {
				t.Errorf("status says that %s is leased to %s, want %s", address, lease.MAC, mac)
			}
		}
	}
	order := func(args string) string {
		t.Helper()
		_, out, errs := l.Weft(t, strings.Fields(args)...)
		return out + errs
	}
	// A container whose MAC address has no reservation keeps the leased IP address. The next container, which uses the
	// DHCP client's own MAC address, keeps that IP address too.
	a := l.request(pool, "", "")
	for _, mac := range []string{unknown, unknown, ""} {
		id, refusal := endpoint(a, mac)
		if refusal != "" {
			t.Fatal(refusal)
		}
		if mac != "" {
			leasedTo(a, mac)
		}
		gone(id, a)
		before := a
		a = l.request(pool, "", "")
		if a != before {
			t.Fatalf("made again: %s, before %s", a, before)
		}
	}
	l.release(pool, a)
	// If the MAC address has a reservation, the error gives a remedy that works.
	a = l.request(pool, "", "")
	_, refusal := endpoint(a, known)
	l.contains("a MAC address that the server knows", refusal,
		"use --ip 10.77.0.33 (Compose: ipv4_address), on a network created with --subnet 10.77.0.0/24: "+
			"the DHCP server on lan0 has 10.77.0.33 for MAC address "+known)
	l.release(pool, a)
	a = l.request(pool, "10.77.0.33", "")
	_, refusal = endpoint(a, "")
	l.contains("asked for by number alone", refusal, "if the server reserves 10.77.0.33 for a MAC address, run `weft address reserve")
	l.release(pool, a)
	a = l.request(pool, "10.77.0.33", "")
	id, refusal := endpoint(a, known)
	l.want("asked for with the MAC address", refusal, "")
	leasedTo(a, known)
	gone(id, a)
	if k == dhcptest.Kea {
		time.Sleep(1100 * time.Millisecond) // it frees a released address only in the next second
	}
	a = l.request(pool, "", "nas")
	_, refusal = endpoint(a, known)
	l.contains("a name's first start", refusal, "run `docker start nas`")
	l.release(pool, a)
	l.restart()
	a = l.request(pool, "", "nas")
	l.want("its second start", a, "10.77.0.33/24")
	id, refusal = endpoint(a, known)
	l.want("its second start", refusal, "")
	gone(id, a)
	l.contains("reserved", order("address reserve nas 10.77.0.33 "+known), "is reserved for nas")
	for _, name := range []string{"", "nas"} {
		want := "10.77.0.33"
		if name != "" {
			want = ""
		}
		a = l.request(pool, want, name)
		l.want("reserved, asked for by "+name, a, "10.77.0.33/24")
		id, refusal := endpoint(a, known)
		l.want("reserved", refusal, "")
		leasedTo(a, known)
		gone(id, a)
	}
}
