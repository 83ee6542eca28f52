//go:build e2e

package e2e

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// scanBesideSecondNetwork has two networks with one subnet, and a device with an address in the range of each. Only
// the network that probes skips the device's address.
func scanBesideSecondNetwork(t *testing.T, e *harness.Engine) {
	t.Helper()
	device := e.LAN.Station(t, "printer", "198.51.100.209/24", "198.51.100.216/24")
	e.WeftNetwork(t, "probing", lanArgs("198.51.100.208/29", "-o", "mode=macvlan")...)
	e.WeftNetwork(t, "trusting", lanArgs("198.51.100.216/29", "-o", "mode=macvlan", "-o", "probe=false")...)
	e.Run(t, "first", "--network", "probing")
	// A device learns the host's address from a scan, but not from a probe.
	waittest.Until(t, "the next address is scanned", func() bool {
		out, _ := harness.Output(device.InNet("ip", "neigh", "show", harness.Host4))
		return strings.Contains(out, "lladdr")
	})
	for network, want := range map[string]string{"probing": "198.51.100.210", "trusting": "198.51.100.216"} {
		e.Run(t, "on-"+network, "--network", network)
		if got := e.Address(t, "on-"+network, network); got != want {
			t.Errorf("network %s has assigned %s, want %s", network, got, want)
		}
	}
	e.RemoveAll(t)
	e.CheckClean(t)
}
