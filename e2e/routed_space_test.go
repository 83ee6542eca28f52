//go:build e2e

package e2e

import "testing"

// TestRoutedModeNeedsNoRangesInSharedSpace checks that with a shared address space, the hosts of a routed network need
// neither ranges nor a
// --gateway. Static routes take the place of a routing daemon.
func TestRoutedModeNeedsNoRangesInSharedSpace(t *testing.T) {
	t.Parallel()
	all := newMembers(t, 2)
	all.join(t)
	for _, e := range all {
		e.oursNetwork(t, "site", "-o", "mode=routed", "-o", "rate_out=100mbit", "--subnet", "10.48.0.0/24", "--ipam-opt", "space=site")
	}
	for i, e := range all {
		e.run(t, "web", "--network", "site", "--hostname", e.name)
		addr := e.addresses(t, "web", "site")[0]
		e.announces(t, addr, true)
		all[1-i].net(t, "ip", "route", "add", addr, "via", underlayAddr(i+1))
	}
	for i, e := range all {
		all[1-i].dials(t, "web", e.addresses(t, "web", "site")[0], e.name)
	}
}
