//go:build e2e

package daemon

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/dhcp/dhcptest"
)

// TestServerForgets: a router is set up anew, or loses its leases in a restart. It then offers the
// addresses of running containers. They keep them, the router learns of them again, and the new
// container gets a free address. udhcpd, which otherwise checks with ARP, reserves its offer to the
// new container. Without dhcp.Client.TurnDown, its log is
//
//	DISCOVER of the new one               OFFER .102
//	DISCOVER of .102's container for .102 OFFER .100, which it is offered from now on
//	DISCOVER of the new one               OFFER .102, and so on, also after its offer_time
func TestServerForgets(t *testing.T) {
	t.Parallel()
	for _, kind := range []dhcptest.Kind{dhcptest.Dnsmasq, dhcptest.ISC, dhcptest.Kea, dhcptest.Udhcpd} {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			l := newLAN(t)
			const containers = 13 // this many offers in a row would take longer than the call
			l.config.Last = l.config.First
			for range containers {
				l.config.Last = l.config.Last.Next()
			}
			server := dhcptest.Start(t, kind, l.router, l.config)
			l.start()
			id, _, _ := l.pool("", `"dhcp":"lan0"`)
			have := map[netip.Addr]bool{}
			for range containers {
				have[first(l.request(id, "", ""))] = true
			}
			// Let time pass: the plugin takes an offer of an address that was leased in the last 200 ms for one that
			// was made to two clients at once, which would hide the fault.
			time.Sleep(300 * time.Millisecond)
			server.Stop()
			server = dhcptest.Start(t, kind, l.router, l.config) // with an empty lease file
			got := l.request(id, "", "new")
			if a := first(got); have[a] || !l.config.Subnet.Contains(a) {
				t.Errorf("the new one has %s, the others %v", got, have)
			}
			l.contains("one more than there is room for", l.request(id, "", "more"), "no DHCP server answered")
			if strings.Contains(server.Log(), "DECLINE") {
				t.Errorf("declined what containers have:\n%s", server.Log())
			}
			granted(t, server, containers+1)
		})
	}
}

// TestServerBackWithoutLeases: a starting container notices that the server is down, and the server returns without its
// leases. weft requests the running containers' leases again although none is due, before the server assigns their
// addresses to others.
func TestServerBackWithoutLeases(t *testing.T) {
	t.Parallel()
	for _, kind := range []dhcptest.Kind{dhcptest.Dnsmasq, dhcptest.ISC, dhcptest.Kea, dhcptest.Udhcpd} {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			l := newLAN(t)
			// No lease is due before the wait below gives up. Kea and udhcpd refuse the first renewal, and weft asks
			// again after a tenth of the lease.
			l.config.Lease = 6 * time.Minute
			server := dhcptest.Start(t, kind, l.router, l.config)
			l.start()
			id, _, _ := l.pool("", `"dhcp":"lan0"`)
			have := map[netip.Addr]bool{}
			for range 3 {
				have[first(l.request(id, "", ""))] = true
			}
			server.Stop()
			l.contains("while it is away", l.request(id, "", ""), "no DHCP server answered")
			l.awaitGivingUp(id, 4) // sooner than at first: the engine starts its containers one after the other
			server = dhcptest.Start(t, kind, l.router, l.config)
			have[first(l.request(id, "", "new"))] = true
			if len(have) != 4 {
				t.Errorf("the containers have %v", have)
			}
			granted(t, server, 4)
		})
	}
}
