//go:build e2e

package daemon

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/weftnet/weft/internal/dhcp/dhcptest"
	"github.com/weftnet/weft/internal/testutil/servetest"
)

// runOnce makes the calls that start and remove a container with --ip and --mac-address. It returns any error's text.
func (l *lan) runOnce(pool, name, address, mac string) (refusal string) {
	l.t.Helper()
	a := l.request(pool, address, name)
	if !first(a).IsValid() {
		return a
	}
	defer l.release(pool, a)
	ids := fmt.Sprintf(`"NetworkID":%q,"EndpointID":%q`, netID, servetest.HexID(name))
	status, m := l.Call(l.t, "NetworkDriver.CreateEndpoint", fmt.Sprintf(`{%s,"Interface":{"Address":%q,"MacAddress":%q},"Options":{}}`, ids, a, mac))
	if status != 200 {
		return fmt.Sprint(m["Err"])
	}
	l.Must(l.t, "NetworkDriver.DeleteEndpoint", "{"+ids+"}")
	return ""
}

// startWithNetwork starts the plugin, and creates a macvlan network with these IPAM options.
func (l *lan) startWithNetwork(options string) (pool string) {
	l.t.Helper()
	l.start()
	pool, subnet, gateway := l.pool("10.77.0.0/24", options)
	l.network(subnet, gateway)
	return pool
}

// mustRun runs a command of weft that has to succeed.
func (l *lan) mustRun(words ...string) {
	l.t.Helper()
	if code, out, errs := l.Weft(l.t, words...); code != 0 {
		l.t.Fatalf("weft %v: exit code %d\n%s%s", words, code, out, errs)
	}
}

// twoHostsOnOneLAN returns two hosts that are connected to a bridge of the first one's router.
func twoHostsOnOneLAN(t *testing.T) (a, b *lan) {
	t.Helper()
	a, b = newLAN(t), newLAN(t)
	b.router.Exec("ip", "link", "set", "eth0", "down")
	b.router.Exec("ip", "link", "set", "eth0", "name", "moved")
	b.router.Do(func() { a.router.Take("moved", "eth1") })
	a.router.Exec("ip", "address", "flush", "dev", "eth0")
	a.router.Exec("ip", "link", "add", "br0", "up", "type", "bridge", "forward_delay", "0")
	a.router.Exec("ip", "link", "set", "eth0", "master", "br0")
	a.router.Exec("ip", "link", "set", "eth1", "master", "br0")
	a.router.Exec("ip", "address", "add", "10.77.0.1/24", "dev", "br0")
	a.config.Link = "br0"
	return a, b
}

// Kea refuses a reserved address as long as another client identifier has a lease of it.
func TestRouterReservationFollowsContainerToAnotherHost(t *testing.T) {
	t.Parallel()
	const address, mac = "10.77.0.33", "02:00:00:00:00:33"
	for _, clientID := range []string{"duid", "mac"} {
		t.Run(clientID, func(t *testing.T) {
			t.Parallel()
			from, to := twoHostsOnOneLAN(t)
			from.config.Reservations = []dhcptest.Reservation{{MAC: mac, Address: netip.MustParseAddr(address)}}
			server := dhcptest.Start(t, dhcptest.Kea, from.router, from.config)
			options := fmt.Sprintf(`"dhcp":"lan0","client_id":%q`, clientID)
			oldPool := from.startWithNetwork(options)
			newPool := to.startWithNetwork(options)
			from.want("on the old host", from.runOnce(oldPool, "nas", address, mac), "")
			if clientID == "duid" {
				for _, start := range []string{"the first start", "the second start"} {
					refusal := to.runOnce(newPool, "nas", address, mac)
					to.contains(start, refusal, "run `weft address forget "+address+"` there")
					to.contains(start, refusal, "--ipam-opt client_id=mac")
				}
				from.mustRun("address", "forget", address)
				granted(t, server, 0)
			}
			to.want("on the new host", to.runOnce(newPool, "nas", address, mac), "")
			granted(t, server, 1)
		})
	}
}
