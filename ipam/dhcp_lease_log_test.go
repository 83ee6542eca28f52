package ipam

import (
	"net/netip"
	"testing"
	"time"

	"github.com/weftnet/weft/ipam/options"
)

func TestLogHasNewLeasesAndNoRenewals(t *testing.T) {
	h := newDHCPHost(t, nil)
	for name, label := range map[string]string{"web": " (container web)", "": ""} {
		a := netip.MustParsePrefix(h.addressFor(leasedPool, name, "")).Addr()
		line := "new lease of " + a.String() + label + " for "
		if n := h.logged(line); n != 1 {
			t.Errorf("the log has %q %d times", line, n)
		}
	}
	h.dhcp.Servers = &alteredServer{modelServer: h.server, valid: 50 * time.Minute}
	asked := h.server.asked
	h.clock = h.clock.Add(40 * time.Minute)
	h.run()
	if renewals, lines := h.server.asked-asked, h.logged("lease of"); renewals != 2 || lines != 2 {
		t.Errorf("2 leases have %d lines after %d renewals", lines, renewals)
	}
}

func TestLogHasEachChangeOfLeaseOnce(t *testing.T) {
	h := newDHCPHost(t, nil)
	a := netip.MustParsePrefix(h.addressFor(leasedPool, "web", ""))
	changed := "changed lease of " + a.Addr().String() + " (container web): MAC 02:00:00:00:00:07"
	if err := h.SetDHCPClient(t.Context(), "lan0", a.Masked(), a.Addr(), options.MAC{2, 0, 0, 0, 0, 7}, nil); err != nil {
		t.Fatal(err)
	}
	if n := h.logged(changed); n != 1 {
		t.Errorf("another MAC address has %d lines", n)
	}
	h.dhcp.Servers = &alteredServer{modelServer: h.server, router: netip.MustParseAddr("10.77.0.2")}
	for range 2 {
		h.clock = h.clock.Add(40 * time.Minute)
		h.run()
		if all, router := h.logged(changed), h.logged(", router 10.77.0.2"); all != 2 || router != 1 {
			t.Errorf("%d changes are logged, %d with the new router; want 2 and 1", all, router)
		}
	}
}
