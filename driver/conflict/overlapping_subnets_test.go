package conflict

import (
	"net/netip"
	"testing"

	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/record"
)

// Releases without overlapping networks allow one subnet twice only on one LAN, and cannot read a record that has
// the field Twin.
func TestNetworksOnOneLANDoNotCountAsOverlapping(t *testing.T) {
	n := record.Network{Mode: record.ModeIPvlan, Subnets: []record.Subnet{{Pool: netip.MustParsePrefix("10.0.0.0/24")}}}
	for lan, want := range map[string]bool{"eth0.10": false, "eth0.20": true} {
		if got := Twins(n, n, mode.Traits{Parent: true, LAN: "eth0.10"}, mode.Traits{Parent: true, LAN: lan}); got != want {
			t.Errorf("eth0.10 and %s: overlapping %t", lan, got)
		}
	}
}
