//go:build e2e

package daemon

import (
	"testing"

	"github.com/weftnet/weft/internal/dhcp/dhcptest"
)

func TestDHCPFollowsRenamedOrBridgedParent(t *testing.T) {
	t.Parallel()
	l := newLAN(t)
	server := dhcptest.Start(t, dhcptest.Dnsmasq, l.router, l.config)
	l.start()
	id, subnet, gateway := l.pool("", `"dhcp":"lan0"`)
	l.network(subnet, gateway)
	before := l.request(id, "", "")

	l.host.Exec("sh", "-ec", "ip link set lan0 down; ip link set lan0 name enp1s0 up")
	l.contains("renamed", l.request(id, "", "web"), "10.77.0.")
	l.release(id, before)
	granted(t, server, 1)

	l.host.Exec("sh", "-ec", `ip link add br0 up type bridge; ip address flush dev enp1s0
		ip link set enp1s0 master br0; ip address add 10.77.0.5/24 dev br0`)
	l.restart()
	_, refusal := l.endpoint(1, l.request(id, "", "db"), "")
	l.want("refusal on the bridge", refusal, "")
	l.contains("sub-interfaces", l.host.Exec("ip", "link", "show", "type", "macvlan"), "@br0")
}
