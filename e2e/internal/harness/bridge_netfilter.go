//go:build e2e

package harness

import (
	"testing"

	"github.com/weftnet/weft/internal/testutil/netnstest"
)

// FilterBridges sends the machine's bridged packets through its IP firewall until the next boot, as loading
// br_netfilter does. Machines boot without that.
func (m *Machine) FilterBridges(tb testing.TB) {
	tb.Helper()
	netnstest.NeedBridgeNetfilter(tb)
	m.Net(tb, "sysctl", "-qw", "net.bridge.bridge-nf-call-iptables=1", "net.bridge.bridge-nf-call-ip6tables=1")
}
