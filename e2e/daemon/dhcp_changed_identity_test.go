//go:build e2e

package daemon

import (
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/dhcp/dhcptest"
)

func (l *lan) wantOneLeaseWith(mac string) {
	l.t.Helper()
	if all := l.leases().Leases; len(all) != 1 || all[0].MAC != mac {
		l.t.Errorf("the leases are %+v, want one with %s", all, mac)
	}
}

// With client_id=mac, every server knows a client by its MAC address, as udhcpd always does.
func TestReservedMACGetsLeaseOfFormerMACAtEachServer(t *testing.T) {
	t.Parallel()
	for _, kind := range []dhcptest.Kind{dhcptest.Dnsmasq, dhcptest.ISC, dhcptest.Kea, dhcptest.Udhcpd} {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			const address, mac = "10.77.0.150", "02:00:00:00:00:33"
			l := newLAN(t)
			server := dhcptest.Start(t, kind, l.router, l.config)
			pool := l.startWithNetwork(`"dhcp":"lan0","client_id":"mac"`)
			l.want("the first start", l.runOnce(pool, "nas", address, ""), "")
			l.mustRun("address", "reserve", "nas", address, mac)
			l.restart()
			l.want("with the reservation", l.request(pool, "", "nas"), address+"/24")
			l.wantOneLeaseWith(mac)
			granted(t, server, 1)
		})
	}
}

// DHCPv6 knows no MAC addresses, so a new one is no reason to release the lease.
func TestIPv6LeaseStaysWhenMACChanges(t *testing.T) {
	t.Parallel()
	const address, mac = "fd77::150", "02:00:00:00:00:33"
	l := newLAN(t)
	for ns, link := range map[dhcptest.Namespace]string{l.host: "lan0", l.router: "eth0"} {
		var err error
		ns.Do(func() { err = os.WriteFile("/proc/sys/net/ipv6/conf/"+link+"/accept_dad", []byte("0"), 0) })
		if err != nil {
			t.Fatal(err)
		}
	}
	l.router.Exec("ip", "address", "add", "fd77::1/64", "dev", "eth0", "nodad")
	server := dhcptest.Start(t, dhcptest.Dnsmasq, l.router, dhcptest.Config{
		Link: "eth0", Subnet: netip.MustParsePrefix("fd77::/64"), Lease: time.Hour,
		First: netip.MustParseAddr("fd77::100"), Last: netip.MustParseAddr("fd77::1ff"),
	})
	l.start()
	pool, _, _ := l.pool("fd77::/64", `"dhcp":"lan0"`)
	l.want("the first start", l.request(pool, address, "nas"), address+"/64")
	l.release(pool, address)
	l.mustRun("address", "reserve", "nas", address, mac)
	l.restart()
	l.want("with the reservation", l.request(pool, "", "nas"), address+"/64")
	l.wantOneLeaseWith(mac)
	granted(t, server, 1)
	if log := server.Log(); !strings.Contains(log, "DHCPREPLY") || strings.Contains(log, "DHCPRELEASE") {
		t.Errorf("want a grant and no release:\n%s", log)
	}
}
