//go:build e2e

package e2e

import (
	"errors"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/netnstest"
)

// TestIPsecEncryptsOrIsRefusedWithoutESP checks that a host whose kernel lacks ESP refuses the network, says why and
// leaves nothing behind. With ESP, the traffic must be encrypted.
func TestIPsecEncryptsOrIsRefusedWithoutESP(t *testing.T) {
	all := harness.NewMembers(t, 2)
	all.Join(t)
	for _, e := range all {
		e.WaitPlugin(t) // In an emulated machine, its start may outlast the time limit of a call.
	}
	args := all[0].OverlayArgs("blue", 50, "-o", "encrypted=ipsec")
	if _, err := all[0].Docker(args...); err != nil {
		if !strings.Contains(err.Error(), "this kernel cannot encrypt") {
			t.Fatal(err)
		}
		all[0].Refuses(t, []string{"option encrypted: this kernel cannot encrypt packets with ESP", "run: modprobe"}, args...)
		all[0].CheckClean(t)
		netnstest.Lacks(t, "ESP, for the rest", errors.New(harness.LastLine(err)))
	}
	all[0].Must(t, "network", "rm", "blue")
	checkEncrypted(t, all, "ipsec", "meta l4proto esp", "IPsec: key")
}
