package divided

import (
	"testing"

	"github.com/weftnet/weft/internal/compattest"
)

func TestCompatible(t *testing.T) {
	compattest.Stored(t, "ipam/blocks", ledgerRecord{})
	compattest.Stored(t, "question about blocks", question{})
	compattest.Stored(t, "answer about blocks", answer{})
}
