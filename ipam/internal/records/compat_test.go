package records

import (
	"testing"

	"github.com/weftnet/weft/internal/testutil/compattest"
)

func TestPoolAddressAndNameRecordsStayCompatible(t *testing.T) {
	compattest.Stored(t, "ipam/pool", Pool{})
	compattest.Stored(t, "ipam/addr", Address{})
	compattest.Stored(t, "ipam/name", name{})
}
