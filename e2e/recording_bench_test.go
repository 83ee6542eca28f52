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
	within := func(network, what string) {
		compareCost(b, "container to container, "+what, persistentConnection, h.ours.within(b, network), h.theirs.within(b, network))
	}
	recordFor := func(duration string) {
		if _, err := h.ours.AsUser(harness.Suite.Weft, "connections", "site", "--record", duration); err != nil {
			b.Fatal(err)
		}
	}
	for b.Loop() {
		within("site", "nothing records, against 1.3.0")
		recordFor("1h")
		h.comparePublished(b, "recording, against 1.3.0")
		within("site", "recording, against 1.3.0")
		within("beside", "beside a recording, against 1.3.0")
		recordFor("0")
	}
}
