//go:build e2e

package e2e

import (
	"fmt"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/releasetest"
)

// BenchmarkRecordingCost compares the processor time of requests on a network that records its connections, and on one
// beside it, with the same networks in release 1.3.0, which records nothing.
func BenchmarkRecordingCost(b *testing.B) {
	h := costHosts{ours: newCostHost(b), theirs: newCostHost(b)}
	h.ours.InstallPlugin(b, "LOG_LEVEL=info")
	h.theirs.Must(b, "plugin", "rm", harness.PluginName) // The prepared data root comes with the plugin.
	h.theirs.Must(b, "plugin", "create", harness.PluginName, releasetest.Bundle(b, releasetest.Last))
	h.theirs.Must(b, "plugin", "enable", harness.PluginName)
	for _, host := range []costHost{h.ours, h.theirs} {
		host.addPair(b, "site", weftDrivers, "-p", fmt.Sprintf("%d:%[1]d", costPort))
		host.addPair(b, "beside", weftDrivers)
	}
	if _, err := h.ours.AsUser(harness.Suite.Weft, "connections", "site", "--record", "1h"); err != nil {
		b.Fatal(err)
	}
	for b.Loop() {
		h.comparePublished(b, "recording, against 1.3.0")
		ours, theirs := h.ours.within(b, "site"), h.theirs.within(b, "site")
		compareCost(b, "container to container, recording, against 1.3.0", persistentConnection, ours, theirs)
		ours, theirs = h.ours.within(b, "beside"), h.theirs.within(b, "beside")
		compareCost(b, "container to container, beside a recording, against 1.3.0", persistentConnection, ours, theirs)
	}
}
