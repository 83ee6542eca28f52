package ipam

import (
	"context"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/dhcp"
)

// failingServer fails every request for a lease, and notes how long the client would have waited.
type failingServer struct {
	*modelServer
	err      error
	patience time.Duration
}

func (s *failingServer) AcquireAfter(
	_ context.Context, _ string, client dhcp.Identity, _ netip.Addr, _ netip.Prefix, _ func(dhcp.Lease) error,
) (dhcp.Lease, error) {
	s.patience = client.Patience
	return dhcp.Lease{}, s.err
}

// newHostWithoutIPv6Leases returns a host with an IPv6 pool on a link. Only lan0 has an IPv4 pool too.
func newHostWithoutIPv6Leases(t *testing.T, link string, failure error) (*dhcpHost, *failingServer, string) {
	t.Helper()
	h := newDHCPHost(t, nil)
	id, err := h.createPool(leasedSubnet6, map[string]string{"dhcp": link})
	if err != nil {
		t.Fatal(err)
	}
	server := &failingServer{modelServer: h.server, err: failure}
	h.dhcp.Servers = server
	return h, server, id
}

func TestMissingIPv6LeaseKeepsNoContainerWithIPv4Down(t *testing.T) {
	for _, tc := range []struct {
		name, link string
		failure    error
		onParent   bool
		ip6, want  string
	}{
		{"silence", "lan0", dhcp.ErrSilent, true, "", "fec0:7766:"},
		{"a full server", "lan0", dhcp.ErrRefused, true, "", "fec0:7766:"},
		{"a parent without IPv6", "lan0", dhcp.ErrLinkNotReady, true, "", "fec0:7766:"},
		{"a bridge", "lan0", dhcp.ErrSilent, false, "", "fd77::"},
		{"--ip6 and silence", "lan0", dhcp.ErrSilent, true, "fd77::9", "fd77::9/"},
		{"a new --ip6 is refused", "lan0", dhcp.ErrRefused, true, "fd77::9", "error"},
		{"no IPv4", "lan1", dhcp.ErrSilent, true, "", "error"},
	} {
		h, _, id := newHostWithoutIPv6Leases(t, tc.link, tc.failure)
		h.networks.PoolUsers = func(netip.Prefix) int { return 1 }
		h.networks.AcceptsPlaceholder = func(netip.Prefix) bool { return tc.onParent }
		if got := h.addressFor(id, "web", tc.ip6); !strings.HasPrefix(got, tc.want) {
			t.Errorf("%s: %s, want %s", tc.name, got, tc.want)
		}
	}
}

func TestOnlyFirstContainerWaitsLongForIPv6Lease(t *testing.T) {
	h, server, id := newHostWithoutIPv6Leases(t, "lan0", dhcp.ErrSilent)
	const full, brief = 0, 300 * time.Millisecond
	for n, want := range []time.Duration{full, brief, brief, full, brief} {
		h.addressFor(id, "", "")
		if server.patience != want {
			t.Errorf("start %d waits for %v, want %v", n, server.patience, want)
		}
		h.clock = h.clock.Add(2 * time.Minute)
	}
}
