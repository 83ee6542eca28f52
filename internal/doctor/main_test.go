package doctor

import (
	"os"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/waittest"
)

func TestMain(m *testing.M) {
	dhcpProbeClient.Patience = time.Second // the servers of these tests do not ping
	os.Exit(waittest.Run(m))
}
