//go:build e2e

package e2e

import (
	"net/netip"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/dhcp/dhcptest"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// The functions in this file start the DHCP servers of a LAN, in the ways that sites run them.

// siteConfig has leases that never expire in a test, and that weft renews as often as it ever does.
var siteConfig = dhcptest.Config{
	Link:          "lan0",
	Subnet:        netip.MustParsePrefix(lan4),
	First:         netip.MustParseAddr("198.51.100.160"),
	Last:          netip.MustParseAddr("198.51.100.191"),
	Router:        netip.MustParseAddr(harness.Client4),
	Lease:         time.Hour,
	Renew:         10 * time.Second,
	Rebind:        15 * time.Second,
	Authoritative: true,
}

func serveDHCP(t *testing.T, m *harness.Machine, kind dhcptest.Kind, config dhcptest.Config) *dhcptest.Server {
	t.Helper()
	ns := netnstest.Open(t, "/proc/"+m.PID()+"/ns/net")
	t.Cleanup(ns.Close)
	return dhcptest.Start(t, kind, ns, config)
}

func onRouter(kind dhcptest.Kind) func(*testing.T, *harness.LAN) []*dhcptest.Server {
	return func(t *testing.T, lan *harness.LAN) []*dhcptest.Server {
		t.Helper()
		return []*dhcptest.Server{serveDHCP(t, lan.Client, kind, siteConfig)}
	}
}

func networkdOnRouter(t *testing.T, lan *harness.LAN) []*dhcptest.Server {
	t.Helper()
	tree, err := harness.Output(exec.Command("../hack/managers.sh"))
	if err != nil {
		t.Fatal(err)
	}
	config := siteConfig
	config.Tree = strings.TrimSpace(tree)
	return []*dhcptest.Server{serveDHCP(t, lan.Client, dhcptest.Networkd, config)}
}

// failoverPair starts one dhcpd on the router, and its partner on another machine.
func failoverPair(t *testing.T, lan *harness.LAN) []*dhcptest.Server {
	t.Helper()
	partner := netip.MustParseAddr("198.51.100.101")
	primary, secondary := siteConfig, siteConfig
	primary.Failover = &dhcptest.Failover{Primary: true, Own: siteConfig.Router, Partner: partner}
	secondary.Failover = &dhcptest.Failover{Own: partner, Partner: siteConfig.Router}
	pair := []*dhcptest.Server{
		serveDHCP(t, lan.Client, dhcptest.ISC, primary),
		serveDHCP(t, lan.Station(t, "partner", partner.String()+"/24"), dhcptest.ISC, secondary),
	}
	for _, server := range pair {
		server.AwaitPartner()
	}
	return pair
}

// keaBehindRelay starts dhcrelay on the router, and Kea in another subnet.
func keaBehindRelay(t *testing.T, lan *harness.LAN) []*dhcptest.Server {
	t.Helper()
	const uplink, kea = "203.0.113.1", "203.0.113.67"
	office := &harness.LAN{Wire: harness.NewMachine(t, "office", ""), Card: "office0"}
	office.Wire.Net(t, "ip", "link", "add", "sw0", "up", "type", "bridge")
	office.Plug(t, lan.Client, uplink+"/24")
	machine := office.Station(t, "kea", kea+"/24")
	machine.Net(t, "ip", "route", "add", lan4, "via", uplink)
	config := siteConfig
	config.Link = office.Card
	server := serveDHCP(t, machine, dhcptest.Kea, config)

	var log harness.Transcript
	relay := lan.Client.InNet(netnstest.Program(t, "dhcrelay"), "-4", "-d", "--no-pid", "-id", lan.Card, "-iu", office.Card, kea)
	relay.Stderr = &log
	ended, err := waittest.Start(relay, nil)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = relay.Process.Kill() // It may have ended already.
		<-ended
		if t.Failed() {
			t.Logf("dhcrelay:\n%s", log.String())
		}
	})
	waittest.Until(t, "dhcrelay listens", func() bool { return strings.Contains(log.String(), "Socket/fallback") })
	return []*dhcptest.Server{server}
}
