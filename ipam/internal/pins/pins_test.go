package pins

import (
	"testing"

	"github.com/weftnet/weft/internal/testutil/compattest"
)

func TestPinRecordStaysCompatible(t *testing.T) {
	compattest.Stored(t, "ipam/pinned", Pin{})
}
