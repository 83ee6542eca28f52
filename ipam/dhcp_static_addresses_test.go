package ipam

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/dhcp"
)

func staticOrder(first, last string) Order {
	return Order{Do: "static", Address: netip.MustParseAddr(first), Last: netip.MustParseAddr(last)}
}

func TestOnlyDeclaredAddressesAreStatic(t *testing.T) {
	const outside = "10.77.0.20"
	l := newDHCPHost(t, map[string]string{"dhcp_fallback": "10.77.0.241-244"})
	l.server.leases[netip.MustParseAddr(secondLeased)] = serverLease{foreignClient, l.clock.Add(time.Hour)} // a sleeping phone
	l.runService("db", "", firstLeased)
	l.startContainer("db", outside, "error: refused by DHCP server; another device may have leased the address; "+
		"if it is outside the server's range, run `weft address static 10.77.0.20`")
	l.orderSays(staticOrder("10.77.0.2", "10.77.0.49"), "is static")
	l.startContainer("db", outside, outside)
	l.startContainer("web", outside, "error: address 10.77.0.20 of pool 10.77.0.0/24 is in use")
	l.startContainer("web", secondLeased, "error: refused")
	l.wantAtServer(secondLeased)
	if p := l.Status(t.Context()).Pools[0]; p.Warning != "" {
		t.Error(p.Warning)
	}

	l.down(leasedPool, outside)
	l.up("lan0")
	o := l.reboot(time.Minute, dhcp.ErrSilent)
	l.orderSays(Order{Do: "reserve", Name: "web", Address: netip.MustParseAddr("10.77.0.21")}, "is reserved")
	l.startContainer("web", "", "10.77.0.21")
	l.runService("db", outside, outside)
	if n := o.requests.Load(); n > 0 {
		t.Errorf("%d requests to the server", n)
	}

	o.err = nil
	remove := staticOrder(outside, outside)
	remove.Remove = true
	l.orderSays(remove, "no longer static")
	l.orderSays(remove, "not static")
	l.startContainer("db", outside, "error: refused")
	l.startContainer("db", "", firstLeased)
}

func TestStaticCommandChecksItsRange(t *testing.T) {
	l := newDHCPHost(t, nil)
	l.startContainer("db", "", firstLeased)
	l.orderSays(staticOrder("10.77.0.200", "10.77.1.5"), "not within the subnet")
	l.orderSays(staticOrder("10.77.0.9", "10.77.0.2"), "not a range")
	l.orderSays(staticOrder("10.77.0.0", "10.77.0.255"), "the whole subnet")
	l.orderSays(staticOrder("10.77.0.2", firstLeased), "but the DHCP server has leased "+firstLeased)
	other := l.up("lan1")
	l.orderSays(staticOrder("10.77.0.2", "10.77.0.9"), "`--space dhcp=lan0` or `--space dhcp=lan1`")
	if got := l.addressFor(other, "web", "10.77.0.5"); got == "10.77.0.5/24" {
		t.Error("the address is static on another LAN")
	}
}

func TestStaticAddressInUseIsRefusedInAllNetworksOfLAN(t *testing.T) {
	const outside = "10.77.0.20"
	l := newDHCPHost(t, nil)
	l.orderSays(staticOrder("10.77.0.2", "10.77.0.49"), "is static")
	l.startContainer("web", outside, outside)
	if got := l.addressFor(l.up("lan0"), "db", outside); !strings.Contains(got, "in use") {
		t.Errorf("in a second network: %s", got)
	}
}

func TestRefusedStaticAddressCostsNoIdleLease(t *testing.T) {
	const outside = "10.77.0.20"
	l := newDHCPHost(t, nil)
	l.orderSays(staticOrder("10.77.0.2", "10.77.0.49"), "is static")
	l.startContainer("web", outside, outside)
	l.runService("db", "", firstLeased)
	l.startContainer("db", outside, "error:")
	l.wantAtServer(firstLeased)
}

func TestStaticAddressLeavesLeaseOfOtherNetworkAlone(t *testing.T) {
	l := newDHCPHost(t, nil)
	l.orderSays(staticOrder("10.77.0.2", "10.77.0.49"), "is static")
	second := l.up("lan0")
	l.runService("db", "", firstLeased)
	l.reboot(time.Minute, dhcp.ErrSilent)
	if got := l.addressFor(second, "db", "10.77.0.20"); got != "10.77.0.20/24" {
		t.Fatal(got)
	}
	l.startContainer("db", "", firstLeased)
}
