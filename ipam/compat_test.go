package ipam

import (
	"testing"

	"github.com/weftnet/weft/internal/compattest"
)

func TestCompatible(t *testing.T) { compattest.Stored(t, "ipam/back", shutdownRecord{}) }
