//go:build e2e

package harness

import "testing"

// RebootAfter is [Engine.Reboot] for a host whose engine stays down until meanwhile returns.
func (e *Engine) RebootAfter(tb testing.TB, meanwhile func()) {
	tb.Helper()
	e.allowBoot(tb)
	e.Stop(tb)
	e.Boot(tb, meanwhile)
}
