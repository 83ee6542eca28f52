//go:build e2e

package daemon

import (
	"fmt"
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

// The engine releases a pool before it deletes the network, and the containers of the remaining leases are gone.
func TestDHCPPoolIsReleasedOnlyFromParentMAC(t *testing.T) {
	t.Parallel()
	l := newLAN(t)
	server := dhcptest.Start(t, dhcptest.Dnsmasq, l.router, l.config)
	l.start()
	id, subnet, gateway := l.pool("", `"dhcp":"lan0"`)
	l.network(subnet, gateway)
	const leases = 3
	for range leases {
		l.request(id, "", "")
	}
	granted(t, server, leases)

	l.restart()
	l.router.Exec("nft", switchtest.Learn("eth0"))
	l.Must(t, "IpamDriver.ReleasePool", fmt.Sprintf(`{"PoolID":%q}`, id))
	granted(t, server, 0)
	if seen := switchtest.Sources(l.router.Exec("nft", switchtest.ListLearned)); len(seen) > 1 {
		t.Errorf("the switch has seen %v, want only the parent", seen)
	}
}
