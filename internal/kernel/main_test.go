package kernel

import (
	"os"
	"testing"

	"github.com/weftnet/weft/internal/waittest"
)

func TestMain(m *testing.M) {
	lockAnswer = waittest.Timeout
	os.Exit(waittest.Run(m))
}
