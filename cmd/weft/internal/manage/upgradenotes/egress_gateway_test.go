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
		app := engine.Container{ID: "app", Name: "app", Endpoints: []engine.Endpoint{
			{ID: "in", Network: "private", NetworkName: "private"}, {ID: "out", Network: c.further, NetworkName: c.further},
		}}
		f := Facts{Engine: &engine.Engine{Containers: []engine.Container{app}}, WithoutDNS: map[string]bool{"app": c.withoutDNS}}
		f.Engine.Networks = []engine.Network{{ID: "db", Settings: engine.Settings{Internal: true}}}
		f.Networks = []engine.Network{{ID: "private", Name: "private"}}
		f.Status.Networks = []status.Network{
			{ID: "private", Options: map[string]string{"egress": "group:vpn"}}, {ID: "proxy", Mode: record.ModeBridge, Egress: record.EgressDriver},
		}
		f.Status.Endpoints = []status.Endpoint{{ID: "in", WayOut: c.isGateway}}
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
