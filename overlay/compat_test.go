package overlay

import (
	"testing"

	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/testutil/compattest"
)

func TestStoredRecordsStayCompatible(t *testing.T) {
	compattest.Stored(t, "drain request", drainRequest{})
	compattest.Stored(t, "join", joinRecord{})
	compattest.Stored(t, "parts", []cluster.Report{})
	compattest.Stored(t, "services", map[string]Task{})
	compattest.Stored(t, "vpn", vpnPaths{})
}
