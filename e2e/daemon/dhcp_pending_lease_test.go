//go:build e2e

package daemon

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/dhcp/dhcptest"
)

// TestRefusedAddressReachesNoEndpoint requests addresses that the server grants to other clients only.
func TestRefusedAddressReachesNoEndpoint(t *testing.T) {
	t.Parallel()
	const reserved, owner, stranger = "10.77.0.33", "02:00:00:00:00:33", "02:00:00:00:00:44"
	l := newLAN(t)
	l.config.Reservations = []dhcptest.Reservation{{MAC: owner, Address: netip.MustParseAddr(reserved)}}
	server := dhcptest.Start(t, dhcptest.Dnsmasq, l.router, l.config)
	l.start()
	pool, subnet, gateway := l.pool("10.77.0.0/24", `"dhcp":"lan0"`)
	l.contains("another driver's network", l.request(pool, reserved, "nas"), "refused by DHCP server")
	l.network(subnet, gateway)
	id := strings.Repeat("e", 64)
	create := func(address, mac string) (refusal string) {
		t.Helper()
		_, m := l.Call(t, "NetworkDriver.CreateEndpoint",
			fmt.Sprintf(`{"NetworkID":%q,"EndpointID":%q,"Interface":{"Address":%q,"MacAddress":%q},"Options":{}}`, netID, id, address, mac))
		refusal, _ = m["Err"].(string)
		return refusal
	}

	a := l.request(pool, reserved, "nas")
	l.restart()
	l.contains("no MAC address, after a kill", create(a, ""), "no DHCP server has granted it")
	l.contains("another MAC address", create(a, stranger), "MAC address "+stranger+": "+reserved+" on lan0 is refused")
	granted(t, server, 0)
	l.want("the router's MAC address", create(a, owner), "")
	granted(t, server, 1)
	l.Must(t, "NetworkDriver.DeleteEndpoint", fmt.Sprintf(`{"NetworkID":%q,"EndpointID":%q}`, netID, id))
	l.release(pool, a)

	l.contains("a stopped container's address", create(l.request(pool, reserved, "other"), ""), "refused by DHCP server")
	l.release(pool, a)
	if left := l.leases().Leases; len(left) > 0 {
		t.Errorf("left: %+v", left)
	}
	second, _, _ := l.pool(subnet, `"dhcp":"lan0"`)
	l.contains("another driver's network beside weft's", l.request(second, reserved, "other"), "refused by DHCP server")

	server.Stop()
	l.restart()
	l.want("the stopped container still has its lease", l.request(pool, "", "nas"), a)
}
