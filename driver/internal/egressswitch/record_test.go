package egressswitch

import (
	"testing"

	"github.com/weftnet/weft/internal/testutil/compattest"
)

func TestRecordStaysCompatible(t *testing.T) {
	compattest.Stored(t, "egress-switch", Record{})
}
