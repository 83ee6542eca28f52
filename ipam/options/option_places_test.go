package options

import (
	"testing"

	"github.com/weftnet/weft/internal/optionplace"
)

func TestOtherPlacesKnowOptionsOfIPAM(t *testing.T) {
	for _, key := range keys {
		if optionplace.IPAM.Find(key) == "" {
			t.Errorf("add %s to internal/optionplace", key)
		}
	}
}
