package leases

import (
	"context"
	"errors"
	"net/netip"
	"testing"

	"github.com/weftnet/weft/internal/dhcp"
)

// insistRecorder is a silent server that notes whether the client would insist.
type insistRecorder struct {
	Servers

	insists bool
}

func (s *insistRecorder) AcquireAfter(
	_ context.Context, _ string, client dhcp.Identity, _ netip.Addr, _ netip.Prefix, _ func(dhcp.Lease) error,
) (dhcp.Lease, error) {
	s.insists = client.Insist != nil
	return dhcp.Lease{}, dhcp.ErrSilent
}

func TestProbeBeforeDueReleasesDoesNotInsist(t *testing.T) {
	server := new(insistRecorder)
	b := (&Manager{Servers: server}).NewTable(new(stubPool), "lan0", "p", netip.MustParsePrefix("10.77.0.0/24"), netip.Prefix{})
	a := netip.MustParseAddr("10.77.0.100")
	b.saved = map[netip.Addr]savedLease{a: {releaseDue: true}}
	err := b.sendDueReleases(t.Context(), dhcp.Identity{Insist: func() bool { return true }}, a)
	if !errors.Is(err, dhcp.ErrSilent) || server.insists {
		t.Errorf("error %v, insists: %v", err, server.insists)
	}
}
