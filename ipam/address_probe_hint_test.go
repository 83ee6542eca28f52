package ipam

import (
	"context"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/dhcp"
	"github.com/weftnet/weft/internal/probehint"
	"github.com/weftnet/weft/ipam/internal/dhcprules"
)

func TestProbeHintConfirmsOnlyPreviousAddressFromServer(t *testing.T) {
	l := newDHCPHost(t, nil)
	startAndStop := func(name string) (hint probehint.Hint) {
		l.networks.CheckFree = func(ctx context.Context, _ netip.Prefix, _ netip.Addr) error {
			hint = probehint.FromContext(ctx)
			return nil
		}
		address, _, _ := strings.Cut(l.addressFor(leasedPool, name, ""), "/")
		l.after(dhcprules.BriefRun)
		l.stopContainers(address)
		return hint
	}
	if hint := startAndStop("web"); hint.LeaseConfirmed || hint.Container != "web" {
		t.Errorf("a new client: %+v", hint)
	}
	for range 2 {
		if hint := startAndStop("web.1.abcdefghijklmnopqrstuvwxy"); hint.LeaseConfirmed || hint.Container != "" {
			t.Errorf("a swarm's task: %+v", hint)
		}
	}
	l.reboot(time.Second, nil)
	if hint := startAndStop("web"); !hint.LeaseConfirmed {
		t.Errorf("the same client after a reboot: %+v", hint)
	}
	l.reboot(time.Second, dhcp.ErrSilent)
	if hint := startAndStop("web"); hint.LeaseConfirmed || hint.Container != "web" {
		t.Errorf("without a server: %+v", hint)
	}
}
