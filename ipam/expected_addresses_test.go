package ipam

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/weftnet/weft/internal/probehint"
)

func TestProbeHintListsRememberedThenFreeThenRunningAddresses(t *testing.T) {
	h := newTestHost(t)
	var hint probehint.Hint
	h.networks.CheckFree = func(ctx context.Context, _ netip.Prefix, _ netip.Addr) error {
		hint = probehint.FromContext(ctx)
		return nil
	}
	id := h.do("pool local 10.1.0.0/29")
	h.do("gw " + id)
	h.do("addr " + id + " 10.1.0.3")
	h.do("addr " + id + " 10.1.0.5")
	h.do("free " + id + " 10.1.0.5")
	h.do("addr " + id)
	got := fmt.Sprint(slices.Compact(hint.Expected()))
	if want := "[10.1.0.5 10.1.0.4 10.1.0.6 10.1.0.3]"; got != want || hint.PoolID != id {
		t.Errorf("pool %s expects %s, want %s and %s", hint.PoolID, got, id, want)
	}
}
