package doctor

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/explain"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
)

// Doctor advises the egress gateway to keep anti-spoofing on. Of the containers behind the gateway, it reports only the
// one whose second network is not internal.
func TestEgressGatewayBypassIsReported(t *testing.T) {
	p := Plugin{Host: hoststatus.Empty()}
	p.Networks = []status.Network{{ID: "private", Options: map[string]string{"egress": "group:vpn"}}}
	e := &engine.Engine{Networks: []engine.Network{{ID: "private"}, {ID: "outside"}, {ID: "db", Internal: true}}}
	for name, second := range map[string]string{"vpn": "outside", "web": "outside", "app": "db"} {
		c := engine.Container{Name: name}
		for _, n := range []string{"private", second} {
			c.Endpoints = append(c.Endpoints, engine.Endpoint{ID: name + n, Network: n, NetworkName: n})
			p.Endpoints = append(p.Endpoints, status.Endpoint{ID: name + n, Network: n, State: "up", EgressGateway: name+n == "vpnprivate"})
		}
		p.Endpoints[len(p.Endpoints)-1].Refused = map[string]uint64{"address": 3}
		e.Containers = append(e.Containers, c)
	}
	found := map[health.Code][]health.Finding{}
	for _, x := range (Facts{Engine: e, Plugins: []Plugin{p}}).Findings() {
		found[x.Code] = append(found[x.Code], x)
		if (x.Do == hoststatus.KeepAntispoofing) != (x.ID == "vpnoutside") {
			t.Errorf("%s: %s", x.ID, x)
		}
	}
	if list := found[health.EgressGatewayBypassed]; len(list) != 1 || list[0].ID != "weboutside" || len(found[health.SenderRefused]) != 3 {
		t.Errorf("found %v", found)
	}
}

func TestFurtherNetworkBehindEgressGatewayIsAnErrorIfItLeaks(t *testing.T) {
	withoutDNS := func(f *Facts) { f.containerDNS["app"] = explain.DNSSettings{OnlyEmbedded: true} }
	for name, c := range map[string]struct {
		change func(*Facts)
		want   string
	}{
		"filtered":                 {func(*Facts) {}, ""},
		"not filtered":             {func(f *Facts) { f.Plugins[0].Endpoints[1].PrivateOnly = false }, "docker network disconnect proxy app"},
		"egress=engine":            {func(f *Facts) { f.Plugins[0].Networks[1].Egress = record.EgressEngine }, "docker network disconnect proxy app"},
		"egress=none":              {func(f *Facts) { withoutDNS(f); f.Plugins[0].Networks[1].Egress = record.EgressNone }, ""},
		"without --dns":            {withoutDNS, "--dns 1.1.1.1"},
		"with the engine's dns":    {func(f *Facts) { withoutDNS(f); f.EngineConfig.DNS = []string{"1.1.1.1"} }, ""},
		"without --dns, before 28": {func(f *Facts) { withoutDNS(f); f.Engine.Version = "26.1.5" }, ""},
	} {
		p := Plugin{Host: hoststatus.Empty()}
		p.Networks = []status.Network{{ID: "private", Options: map[string]string{"egress": "group:vpn"}}, {ID: "proxy", Egress: record.EgressDriver}}
		p.Endpoints = []status.Endpoint{{ID: "in", Network: "private", State: "up"}, {ID: "out", Network: "proxy", State: "up", PrivateOnly: true}}
		app := engine.Container{ID: "app", Name: "app", Endpoints: []engine.Endpoint{
			{ID: "in", Network: "private", NetworkName: "private"}, {ID: "out", Network: "proxy", NetworkName: "proxy", Gateway4: "10.2.0.1"},
		}}
		f := Facts{Engine: &engine.Engine{Containers: []engine.Container{app}}, Plugins: []Plugin{p}}
		f.Engine.Version = "29.6.0"
		f.containerDNS = map[string]explain.DNSSettings{"app": {OnlyEmbedded: true, HasOwnServers: true}}
		c.change(&f)
		list := checkEgressGateways(f)
		switch {
		case c.want == "" && len(list) == 0:
		case c.want == "" || len(list) != 1 || list[0].Severity != health.Error || !strings.Contains(list[0].Do, c.want):
			t.Errorf("%s: %v, want the advice %q", name, list, c.want)
		}
	}
}
