package doctor

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
)

func TestCommandsForNewSubnetLoseNoSetting(t *testing.T) {
	change := subnetChange{link: "eth0", from: netip.MustParsePrefix("10.7.0.0/24"), to: netip.MustParsePrefix("10.8.0.0/24")}
	for want, edit := range map[string]func(*Plugin, *engine.Network){
		"--subnet 10.8.0.0/24 --internal -o policy=closed lan": func(_ *Plugin, n *engine.Network) { n.Internal = true },

		"adapt the policy from weft policy set": func(p *Plugin, _ *engine.Network) { p.Networks[0].PolicyByCommand = true },
		"adapt option deny":                     func(_ *Plugin, n *engine.Network) { n.Options["deny"] = "* -> 10.7.0.0/24" },
		"adapt the IPv6 subnet":                 func(_ *Plugin, n *engine.Network) { n.EnableIPv6 = true },
		"and then its containers":               func(_ *Plugin, n *engine.Network) { n.Labels.ComposeProject = "shop" },

		"adapt --ip-range": func(_ *Plugin, n *engine.Network) { n.IPAM.Config = []engine.Subnet{{IPRange: "10.7.0.0/25"}} },
		"adapt the ports from weft publish": func(p *Plugin, n *engine.Network) {
			p.Endpoints = []status.Endpoint{{Network: n.ID, Ports: []status.Port{{Added: true}}}}
		},
		"adapt the MAC address of nas": func(p *Plugin, n *engine.Network) {
			p.outdated[n.ID] = []attachment{{container: engine.Container{Name: "nas"}, endpoint: engine.Endpoint{FixedMAC: "02:00:00:00:00:33"}}}
		},
	} {
		n := engine.Network{ID: "n1", Name: "lan", Scope: "local",
			Options: map[string]string{"policy": "closed"}}
		p := Plugin{outdated: map[string][]attachment{n.ID: nil},
			Networks: []status.Network{{ID: n.ID}}}
		edit(&p, &n)
		if got := (Facts{}).adviseNewSubnet(p, n, change); !strings.HasSuffix(got, want) {
			t.Errorf("%q does not end with %q", got, want)
		}
	}
}
