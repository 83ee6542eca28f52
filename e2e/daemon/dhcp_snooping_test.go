//go:build e2e

package daemon

import (
	"testing"

	"github.com/weftnet/weft/internal/dhcp/dhcptest"
	"github.com/weftnet/weft/internal/testutil/switchtest"
)

// dnsmasq pings an address for 3 s, and the silence before that must leave it the time.
func TestDHCPBehindSnoopingWaitsForPingAndReleasesAfterRestart(t *testing.T) {
	t.Parallel()
	l := newLAN(t)
	l.config.Ping = true
	server := dhcptest.Start(t, dhcptest.Dnsmasq, l.router, l.config)
	l.router.Exec("nft", switchtest.Snooping("eth0"))
	l.start()
	id, subnet, gateway := l.pool("", `"dhcp":"lan0"`)
	l.want("subnet", subnet, "10.77.0.0/24")
	l.network(subnet, gateway)
	address := l.request(id, "", "")
	l.contains("address", address, "10.77.0.")
	granted(t, server, 1)

	l.restart()
	l.release(id, address)
	granted(t, server, 0)
}
