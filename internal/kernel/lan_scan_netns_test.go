package kernel

import (
	"net/netip"
	"testing"

	"github.com/weftnet/weft/internal/kernel/lan"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

func TestScanNeedsHostAddressAndUnchangedCarrier(t *testing.T) {
	t.Parallel()
	k, host, lanDevice := newLAN(t)
	k.probeInterval = lan.ProbeInterval
	shortened := func(a netip.Addr) bool {
		r, err := k.ProbeWithScan(t.Context(), "lan0", a, func(bool) []netip.Addr { return []netip.Addr{a.Next()} })
		if err != nil || r.Taken {
			t.Fatalf("probe %s: %+v, %v", a, r, err)
		}
		return r.Age > 0
	}
	host.Exec("ip", "addr", "add", "10.8.0.1/24", "dev", "lan0")
	if shortened(vacant[0]) || shortened(vacant[0].Next()) {
		t.Error("a scan from another subnet counts")
	}
	host.Exec("ip", "addr", "add", "10.9.0.1/24", "dev", "lan0")
	host.Exec("ip", "addr", "add", "fe80::1/64", "dev", "lan0", "nodad")
	for _, a := range vacant {
		waittest.Until(t, "a short probe", func() bool { return !shortened(a) && shortened(a.Next()) })
	}
	lanDevice.Exec("ip", "link", "set", "eth0", "down")
	lanDevice.Exec("ip", "link", "set", "eth0", "up")
	awaitLinkUp(t, host, "lan0")
	if shortened(vacant[0].Next()) {
		t.Error("a scan counts after the carrier was lost")
	}
}
