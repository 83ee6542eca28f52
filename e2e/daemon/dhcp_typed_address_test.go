//go:build e2e

package daemon

import (
	"testing"

	"github.com/weftnet/weft/internal/dhcp/dhcptest"
)

// TestTypedAddressWinsOverIdleLeaseAtEachServer checks that real servers grant an address after weft's release.
func TestTypedAddressWinsOverIdleLeaseAtEachServer(t *testing.T) {
	t.Parallel()
	for _, kind := range []dhcptest.Kind{dhcptest.Dnsmasq, dhcptest.ISC, dhcptest.Kea, dhcptest.Udhcpd} {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			const first, second = "10.77.0.150", "10.77.0.160"
			l := newLAN(t)
			dhcptest.Start(t, kind, l.router, l.config)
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
		})
	}
}
