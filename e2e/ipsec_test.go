//go:build e2e

package e2e

import (
	"errors"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/testutil/netnstest"
)

// TestIPsecEncryptsOrIsRefusedWithoutESP checks that a host whose kernel lacks ESP refuses the network, says why and
// leaves nothing behind. With ESP, the traffic must be encrypted.
func TestIPsecEncryptsOrIsRefusedWithoutESP(t *testing.T) {
	all := newMembers(t, 2)
	all.join(t)
	for _, e := range all {
		e.waitPlugin(t) // In an emulated machine, its start may outlast the time limit of a call.
	}
	args := all[0].overlayArgs("blue", 50, "-o", "encrypted=ipsec")
	if _, err := all[0].docker(args...); err != nil {
		if !strings.Contains(err.Error(), "this kernel cannot encrypt") {
			t.Fatal(err)
		}
		all[0].refuses(t, []string{"option encrypted: this kernel cannot encrypt packets with ESP", "run: modprobe"}, args...)
		all[0].checkClean(t)
		netnstest.Lacks(t, "ESP, for the rest", errors.New(lastLine(err)))
	}
	all[0].must(t, "network", "rm", "blue")
	all.encrypted(t, "ipsec", "meta l4proto esp", "IPsec: key")
}
