//go:build e2e

package e2e

import (
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// TestRoutedModeNeedsNoRangesInSharedSpace checks that with a shared address space, the hosts of a routed network need
// neither ranges nor a
// --gateway. Static routes take the place of a routing daemon.
func TestRoutedModeNeedsNoRangesInSharedSpace(t *testing.T) {
	t.Parallel()
	all := harness.NewMembers(t, 2)
	all.Join(t)
	for _, e := range all {
		e.WeftNetwork(t, "site", "-o", "mode=routed", "-o", "rate_out=100mbit", "--subnet", "10.48.0.0/24", "--ipam-opt", "space=site")
	}
	for i, e := range all {
		e.Run(t, "web", "--network", "site", "--hostname", e.Name)
		addr := e.Addresses(t, "web", "site")[0]
		announces(t, e, addr, true)
		all[1-i].Net(t, "ip", "route", "add", addr, "via", harness.UnderlayAddr(i+1))
	}
	for i, e := range all {
		all[1-i].Dials(t, "web", e.Addresses(t, "web", "site")[0], e.Name)
	}
}
