package driver

import (
	"net/netip"
	"testing"

	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/record"
)

func TestHostSendsAsContainerOnlyOnMacvlanAndLinuxBridge(t *testing.T) {
	for name, tc := range map[string]struct {
		backend mode.Backend
		options record.Options
		want    bool
	}{
		"macvlan":      {mode.Parent{Kind: "macvlan"}, record.Options{Parent: "lan0"}, true},
		"Linux bridge": {mode.Bridge{}, record.Options{Bridge: "lan0"}, true},
		"ipvlan":       {mode.Parent{Kind: "ipvlan"}, record.Options{Parent: "lan0"}, false},
		"passthru":     {mode.Parent{Kind: "macvlan"}, record.Options{Parent: "lan0", SubMode: "passthru"}, false},
		"Open vSwitch": {mode.Bridge{}, record.Options{Bridge: "ovs:lan0"}, false},
		"another card": {mode.Bridge{}, record.Options{Bridge: "br0"}, false},
	} {
		rec := record.Network{Options: tc.options, Subnets: []record.Subnet{{Pool: netip.MustParsePrefix("10.9.0.0/24")}}}
		d := Driver{networks: map[string]*network{"lan": {rec: rec, traits: tc.backend.Traits(rec)}}}
		if got := d.MaySendAsContainer("lan0", netip.MustParseAddr("10.9.0.20")); got != tc.want {
			t.Errorf("%s: %t, want %t", name, got, tc.want)
		}
		if d.MaySendAsContainer("lan0", netip.MustParseAddr("10.8.0.20")) {
			t.Errorf("%s: permitted for the subnet of another driver", name)
		}
	}
}
