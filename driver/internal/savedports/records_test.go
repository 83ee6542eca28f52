package savedports

import (
	"testing"

	"github.com/weftnet/weft/internal/testutil/compattest"
)

func TestCompatibleGrantsKeepReleasedFields(t *testing.T) {
	compattest.Stored(t, "port-grants", grantsRecord{})
	compattest.Stored(t, "fixed-subnets", fixedRecord{})
}
