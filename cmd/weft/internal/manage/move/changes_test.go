package move

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/netchange"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/internal/optionspec"
	"github.com/weftnet/weft/internal/plugin"
)

// The lists are written out, so that a change to an option's entry shows here.
func TestUpdateRefusesFixedAndSharedOptionsAndIsNotAdvisedForThem(t *testing.T) {
	fixed := []string{
		"policy", "allow", "deny", "egress_policy", "mode", "parent", "bridge", "vlan",
		plugin.OptionInternal, plugin.OptionEnableIPv4, plugin.OptionEnableIPv6,
	}
	shared := []string{"vni", "com.docker.network.driver.overlay.vxlanid_list", "port", "encrypted", "weft.join", "mtu", plugin.OptionMTU}
	for mode, want := range map[string][]string{"bridge": fixed, "overlay": slices.Concat(fixed, shared)} {
		var n network
		n.Driver = "weft:latest"
		n.Options = map[string]string{"mode": mode}
		own := status.Network{ID: "id", Mode: mode}
		var refused []string
		for _, o := range optionspec.NetworkOptions {
			err := Changes{Options: map[string]string{o.Name: "1"}}.check(n)
			if err != nil {
				refused = append(refused, o.Name)
			}
			if advised := netchange.CanUpdate(engine.Network{}, own, netchange.Option(o.Name, "1")); advised != (err == nil) {
				t.Errorf("mode %s, option %s: an update is advised: %t, but its error is %v", mode, o.Name, advised, err)
			}
		}
		if diff := cmp.Diff(slices.Sorted(slices.Values(want)), slices.Sorted(slices.Values(refused))); diff != "" {
			t.Errorf("mode %s: refused options (-want +got):\n%s", mode, diff)
		}
	}
}
