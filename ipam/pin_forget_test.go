package ipam

import (
	"net/netip"
	"strings"
	"testing"
)

func TestForgetRefusesNameWithTwoPinsInPool(t *testing.T) {
	h := newTestHost(t)
	_, err := h.createPool(leasedSubnet, nil)
	must(t, err)
	stale, live := netip.MustParseAddr("10.77.0.1"), netip.MustParseAddr("10.77.0.2")
	for _, a := range []netip.Addr{stale, live} {
		_, err = h.Execute(t.Context(), Order{Do: "pin", Name: "web", Address: a, Pool: netip.MustParsePrefix(leasedSubnet)})
		must(t, err)
	}
	if done, err := h.Execute(t.Context(), Order{Do: "forget", Name: "web"}); err == nil {
		t.Fatalf("forget web: %s, want a refusal", done)
	}
	_, err = h.Execute(t.Context(), Order{Do: "forget", Address: stale})
	must(t, err)
	if left := h.pinsStatus(); len(left) != 1 || left[0].Address != live {
		t.Errorf("pins %v, want only %s", left, live)
	}
}

func TestForgetRefusesPinInUse(t *testing.T) {
	l := newDHCPHost(t, nil)
	l.wantUnnamed(leasedPool, "", firstLeased)
	l.orderPin("pin", firstLeased)
	forget := Order{Do: "forget", Address: netip.MustParseAddr(firstLeased)}
	if _, err := l.Execute(t.Context(), forget); err == nil || !strings.Contains(err.Error(), "weft address pin --undo web") {
		t.Fatalf("forget while web runs: %v, want advice to undo", err)
	}
	l.stopContainers(firstLeased)
	if done, err := l.Execute(t.Context(), forget); err != nil || !strings.Contains(done, "keeps its --ip") {
		t.Errorf("forget after web stopped: %q, %v; want what remains", done, err)
	}
}
