package ipam

import (
	"errors"
	"net/netip"
	"testing"

	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/internal/testutil/drivertest"
	"github.com/weftnet/weft/ipam/options"
)

var nasMAC = options.MAC{2, 0, 0, 0, 0, 0x33}

// newPendingHost returns a host whose network has weft's driver, and a server that refuses all requests.
func newPendingHost(t *testing.T) (*dhcpHost, *outage) {
	t.Helper()
	l := newDHCPHost(t, map[string]string{"dhcp_fallback": "10.77.0.241-244"})
	l.hold(leasedSubnet, "n1")
	l.networks.PoolUsers = func(netip.Prefix) int { return 1 }
	server := &outage{modelServer: l.server, err: dhcp.ErrRefused}
	l.dhcp.Servers = server
	return l, server
}

// runWithMAC starts and stops a container with --ip and --mac-address. The server refuses its first request, and
// answers the second with answer.
func (l *dhcpHost) runWithMAC(server *outage, mac options.MAC, answer error) {
	l.tb.Helper()
	server.err = dhcp.ErrRefused
	l.startContainer("nas", firstLeased, firstLeased)
	server.err = answer
	subnet, a := netip.MustParsePrefix(leasedSubnet), netip.MustParseAddr(firstLeased)
	if err := l.SetDHCPClient(l.tb.Context(), "lan0", subnet, a, mac, nil); !errors.Is(err, answer) {
		l.tb.Fatalf("%v, want %v", err, answer)
	}
	l.stopContainers(firstLeased)
}

func TestNoPendingLeaseForAnotherDriver(t *testing.T) {
	l, _ := newPendingHost(t)
	l.networks.PoolUsers = func(netip.Prefix) int { return 0 }
	l.startContainer("nas", firstLeased, "error:")
}

func TestPendingLeaseKeepsSavedOneUntilServerAnswers(t *testing.T) {
	for answer, want := range map[error]int{dhcp.ErrSilent: 1, dhcp.ErrRefused: 0} {
		l, server := newPendingHost(t)
		l.runWithMAC(server, nasMAC, nil)
		l.runWithMAC(server, options.MAC{2, 0, 0, 0, 0, 0x44}, answer)
		if got := l.leaseRecords(); got != want {
			t.Errorf("%v: %d leases, want %d", answer, got, want)
		}
	}
}

func TestIgnoredMACCausesNoFallback(t *testing.T) {
	l, server := newPendingHost(t)
	l.runWithMAC(server, nasMAC, nil)
	l.networks.PoolUsers = drivertest.NoNetworks().PoolUsers // as beside another driver's network, the name asks with its own MAC address
	server.err = dhcp.ErrSilent
	l.startContainer("nas", firstLeased, firstLeased)
	server.err = nil
	l.startContainer("web", "", secondLeased)
}

func TestNoPendingLeaseInFallbackRange(t *testing.T) {
	l, _ := newPendingHost(t)
	l.startContainer("nas", "10.77.0.241", "error:")
}

func TestNameAsksWithLastMACAndLosesItWithTheFlag(t *testing.T) {
	l, server := newPendingHost(t)
	l.runWithMAC(server, nasMAC, nil)
	subnet, a := netip.MustParsePrefix(leasedSubnet), netip.MustParseAddr(firstLeased)
	l.startContainer("nas", "", firstLeased)
	if mac := l.macAt(firstLeased); mac != nasMAC || !l.LeasePending("lan0", subnet, a) {
		t.Fatalf("the client has %x, or the driver need not confirm that", mac)
	}
	if err := l.SetDHCPClient(t.Context(), "lan0", subnet, a, options.MAC{}, nil); err != nil || l.macAt(firstLeased) == nasMAC {
		t.Fatalf("without --mac-address: %x, %v", l.macAt(firstLeased), err)
	}
	l.stopContainers(firstLeased)
	l.startContainer("nas", "", firstLeased)
	if l.macAt(firstLeased) == nasMAC {
		t.Error("the name still asks with that MAC address")
	}
}

func TestRefusedAddressWithChosenMACCostsNoIdleLease(t *testing.T) {
	const outside = "10.77.0.20"
	l, server := newPendingHost(t)
	l.runWithMAC(server, nasMAC, nil)
	l.startContainer("nas", outside, outside)
	err := l.SetDHCPClient(t.Context(), "lan0", netip.MustParsePrefix(leasedSubnet), netip.MustParseAddr(outside), nasMAC, nil)
	if !errors.Is(err, dhcp.ErrRefused) {
		t.Fatal(err)
	}
	l.wantAtServer(firstLeased)
}

func TestGatewayAddressIsRefusedWithoutDHCPRequest(t *testing.T) {
	const router = "10.77.0.1"
	l, server := newPendingHost(t)
	l.do("gw " + leasedPool + " " + router)
	before := server.requests.Load()
	l.startContainer("nas", router, "error: address 10.77.0.1 is the gateway of pool 10.77.0.0/24; choose another")
	if n := server.requests.Load() - before; n > 0 {
		t.Errorf("%d requests to the server", n)
	}
}
