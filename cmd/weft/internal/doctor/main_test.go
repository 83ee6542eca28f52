package doctor

import (
	"os"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

func TestMain(m *testing.M) {
	dhcpProbeClient.Patience = time.Second // these tests' DHCP servers do not ping an address before offering it
	os.Exit(waittest.Run(m))
}
