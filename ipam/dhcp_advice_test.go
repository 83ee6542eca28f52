package ipam

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/dhcp"
)

func TestFallbackIsNotAdvisedForRequestedAddress(t *testing.T) {
	for requested, want := range map[netip.Addr]string{{}: "dhcp_fallback=RANGE", netip.MustParseAddr(firstLeased): "the server is back"} {
		if got := adviseOnSilence(dhcp.ErrSilent, requested).Error(); !strings.HasSuffix(got, want) {
			t.Errorf("request for %v: %s, want it to end with %q", requested, got, want)
		}
	}
}
