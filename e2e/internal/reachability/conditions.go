//go:build e2e

package reachability

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// Condition has the settings of host and router that change while a site runs.
type Condition struct {
	Name            string
	BridgeNetfilter bool // Bridged packets pass the host's IP firewall.
	OpenRouter      bool // The router admits new connections into the VLAN.
	DropRules       bool // FORWARD has the policy ACCEPT, and a DROP rule for the interface of each device.
}

// apply puts a site under a condition until the test ends.
func (s *Site) apply(t *testing.T, c Condition) {
	t.Helper()
	if c.BridgeNetfilter {
		s.engine.FilterBridges(t)
		t.Cleanup(func() {
			s.engine.Net(t, "sysctl", "-qw", "net.bridge.bridge-nf-call-iptables=0", "net.bridge.bridge-nf-call-ip6tables=0")
		})
	}
	if !c.OpenRouter {
		s.machines[router].Net(t, "nft", "add rule inet router to_vlan drop")
		t.Cleanup(func() { s.machines[router].Net(t, "nft", "flush chain inet router to_vlan") })
	}
	if c.DropRules {
		s.dropByRules(t, "iptables")
		s.dropByRules(t, "ip6tables")
	}
	// A probe that happens to get the port of an earlier one must not pass as an established connection.
	s.engine.Net(t, "conntrack", "-F")
	s.machines[router].Net(t, "conntrack", "-F")
}

func (s *Site) dropByRules(t *testing.T, program string) {
	t.Helper()
	run := func(args string) string {
		out, err := harness.Output(s.engine.Inside(strings.Fields(program + " -w " + args)...))
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	for _, network := range on(lan, guests, vms) {
		rule := "FORWARD -i " + network.Link + " -j DROP"
		run("-A " + rule)
		t.Cleanup(func() { run("-D " + rule) })
	}
	policy, _, _ := strings.Cut(run("-S FORWARD"), "\n")
	run("-P FORWARD ACCEPT")
	t.Cleanup(func() { run(policy) })
	// Until the plugin has seen the appended rules, its rule for on-link devices precedes them (updateOnLinkRule). Under this policy,
	// it deletes that rule.
	onLinkTag := fmt.Sprintf("%#x/", datapath.OnLinkTag)
	waittest.Until(t, "weft's rule for on-link devices has left "+program+"'s FORWARD", func() bool {
		return !strings.Contains(run("-S FORWARD"), onLinkTag)
	})
}
