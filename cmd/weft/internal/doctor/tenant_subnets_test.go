package doctor

import (
	"net/netip"
	"testing"

	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
)

func TestTenantSubnetsThatTheFirewallConfusesAreReported(t *testing.T) {
	for name, c := range map[string]struct {
		other, policy      string
		ours, bridgeFilter bool
		want               int
	}{
		"Docker's bridge":                {other: "br-0123456789ab", ours: true, bridgeFilter: true, want: 1},
		"without br_netfilter":           {other: "br-0123456789ab", ours: true},
		"policy on an existing bridge":   {other: "eth0", policy: "closed", want: 1},
		"policy on weft's bridge":        {other: "eth0", policy: "closed", ours: true, bridgeFilter: true},
		"existing bridge without policy": {other: "eth0", bridgeFilter: true},
	} {
		f := Facts{Plugins: make([]Plugin, 1), Engine: &engine.Engine{Networks: []engine.Network{{ID: "0123456789abcdef", Driver: "bridge"}}}}
		f.Plugins[0].Networks = []status.Network{{
			Mode: "bridge", Link: "br0", Options: map[string]string{"tenant": "red", "policy": c.policy},
			Subnets: []status.Subnet{{Pool: netip.MustParsePrefix("10.1.0.0/24")}},
		}}
		f.Host.BridgeFilter = c.bridgeFilter
		f.Host.Links = []link{{Name: "br0", Kind: "bridge", Ours: c.ours}, {Name: c.other, Addrs: []netip.Prefix{netip.MustParsePrefix("10.1.0.1/16")}}}
		if got := checkTenantSubnets(f); len(got) != c.want {
			t.Errorf("%s: %v, want %d findings", name, got, c.want)
		}
	}
}
