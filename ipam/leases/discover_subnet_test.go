package leases

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/dhcp"
)

func TestOnlyNewNetworkWithoutLinkIsAdvisedToSetSubnet(t *testing.T) {
	for err, want := range map[error]bool{
		discoveryError("lan0.7", dhcp.ErrNoLink): true,
		discoveryError("lan0", dhcp.ErrSilent):   false,
		dhcp.ErrNoLink:                           false, // as at a container's start
	} {
		if strings.Contains(err.Error(), "--subnet") != want {
			t.Errorf("%v; want --subnet: %t", err, want)
		}
	}
}
