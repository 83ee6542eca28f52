//go:build e2e

package e2e

import (
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// BenchmarkRecordingCost compares the processor time of requests on a network that records its connections, and on one
// beside it, with the same networks on the built-in bridge.
func BenchmarkRecordingCost(b *testing.B) {
	h := newCostHosts(b)
	h.ours.addPair(b, "beside", weftDrivers)
	h.theirs.addPair(b, "beside", nil)
	within := func(network, what string) {
		compareCost(b, "container to container, "+what, persistentConnection, h.ours.within(b, network), h.theirs.within(b, network))
	}
	recordFor := func(duration string) {
		if _, err := h.ours.AsUser(harness.Suite.Weft, "connections", "site", "--record", duration); err != nil {
			b.Fatal(err)
		}
	}
	for b.Loop() {
		within("site", "nothing records")
		recordFor("1h")
		h.comparePublished(b, "recording")
		within("site", "recording")
		within("beside", "beside a recording")
		recordFor("0")
	}
}
