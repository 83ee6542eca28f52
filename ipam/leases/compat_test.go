package leases

import (
	"testing"

	"github.com/weftnet/weft/internal/testutil/compattest"
)

func TestGranteeStaysCompatible(t *testing.T) {
	compattest.Stored(t, "value of ipam/dhcp-granted", grantee{})
}
