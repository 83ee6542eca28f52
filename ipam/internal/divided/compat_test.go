package divided

import (
	"testing"

	"github.com/weftnet/weft/internal/testutil/compattest"
)

func TestLedgerRecordAndMessagesStayCompatible(t *testing.T) {
	compattest.Stored(t, "ipam/blocks", ledgerRecord{})
	compattest.Stored(t, "question about blocks", request{})
	compattest.Stored(t, "answer about blocks", response{})
}
