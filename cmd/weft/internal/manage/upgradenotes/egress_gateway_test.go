package upgradenotes

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
)

func TestNotesNameFurtherNetworksBehindEgressGateway(t *testing.T) {
	for name, c := range map[string]struct {
		further               string
		isGateway, withoutDNS bool
		want                  []string
	}{
		"a network of weft's":   {further: "proxy", want: []string{"only private addresses through network proxy"}},
		"without --dns":         {further: "proxy", withoutDNS: true, want: []string{"only private addresses", "`dns: 1.1.1.1`"}},
		"a network of Docker's": {further: "bridge", withoutDNS: true, want: []string{"docker network disconnect bridge app"}},
		"an internal network":   {further: "db", withoutDNS: true},
		"the gateway itself":    {further: "proxy", isGateway: true, withoutDNS: true},
	} {
		// The container is stopped, so its endpoints have no IDs, and the plugin does not know them.
		app := engine.Container{Name: "app", Endpoints: []engine.Endpoint{{NetworkName: "private"}, {NetworkName: c.further}}}
		if c.isGateway {
			app.Endpoints[0].DriverOpts = map[string]string{"group": "metrics,vpn"}
		}
		if !c.withoutDNS {
			app.HostConfig.DNS = []string{"1.1.1.1"}
		}
		f := Facts{Engine: &engine.Engine{}, GatewayMembers: []engine.Container{app}}
		for _, name := range []string{"private", "proxy", "db", "bridge"} {
			f.Engine.Networks = append(f.Engine.Networks, engine.Network{ID: name, Name: name, Internal: name == "db"})
		}
		f.Networks = f.Engine.Networks[:2]
		f.Status.Networks = []status.Network{
			{ID: "private", Options: map[string]string{"egress": "group:vpn"}}, {ID: "proxy", Mode: record.ModeBridge, Egress: record.EgressDriver},
		}
		notes := findFurtherNetworksBehindGateways(f)
		if len(notes) != len(c.want) {
			t.Errorf("%s: %q, want %q", name, notes, c.want)
			continue
		}
		for i, want := range c.want {
			if !strings.Contains(notes[i], want) {
				t.Errorf("%s: %q lacks %q", name, notes[i], want)
			}
		}
	}
}
