package doctor

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/inspect/explain"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
)

// sandboxFacts has the container app, with --dns and on a network with egress_allow.
func sandboxFacts(version string) Facts {
	p := Plugin{Host: hoststatus.Empty()}
	p.Networks = []status.Network{{ID: "sandbox", Options: map[string]string{"egress_allow": "pypi.org"}}}
	e := &engine.Engine{
		Version:    version,
		Networks:   []engine.Network{{ID: "sandbox"}, {ID: "overlay"}, {ID: "db", Internal: true}},
		Containers: []engine.Container{{ID: "app", Name: "app", Endpoints: []engine.Endpoint{{ID: "e1", Network: "sandbox"}}}},
	}
	return Facts{Engine: e, Plugins: []Plugin{p}, containerDNS: map[string]explain.DNSSettings{"app": {OnlyEmbedded: true, HasOwnServers: true}}}
}

// remedyAmong returns the remedy of the finding with a code, or "".
func remedyAmong(findings []health.Finding, code health.Code) string {
	for _, x := range findings {
		if x.Code == code {
			return x.Do
		}
	}
	return ""
}

func TestWithheldDNSIsReportedOnlyWhereDefaultRouteHelps(t *testing.T) {
	connect := func(network string) func(*Facts) {
		return func(f *Facts) {
			app := &f.Engine.Containers[0]
			app.Endpoints = append(app.Endpoints, engine.Endpoint{Network: network})
		}
	}
	withoutDNS := func(f *Facts) { f.containerDNS["app"] = explain.DNSSettings{OnlyEmbedded: true} }
	for name, c := range map[string]struct {
		change func(*Facts)
		want   bool
	}{
		"egress_allow":           {func(*Facts) {}, true},
		"behind a gateway":       {func(f *Facts) { f.Plugins[0].Networks[0].Options = map[string]string{"egress": "group:vpn"} }, true},
		"an internal network":    {connect("db"), true},
		"Docker's setting dns":   {func(f *Facts) { withoutDNS(f); f.EngineConfig.DNS = []string{"192.0.2.53"} }, true},
		"no --dns":               {withoutDNS, false},
		"a mounted resolv.conf":  {func(f *Facts) { f.containerDNS["app"] = explain.DNSSettings{HasOwnServers: true} }, false},
		"an engine that works":   {func(f *Facts) { f.Engine.Version = "26.1.5" }, false},
		"a default route":        {func(f *Facts) { f.Engine.Containers[0].Endpoints[0].Gateway4 = "10.1.0.1" }, false},
		"another way out":        {connect("overlay"), false},
		"only internal networks": {func(f *Facts) { f.Engine.Containers[0].Endpoints[0].Network = "db" }, false},
		"the gateway itself":     {func(f *Facts) { f.Plugins[0].Endpoints = []status.Endpoint{{ID: "e1", EgressGateway: true}} }, false},
	} {
		f := sandboxFacts("25.0.5")
		c.change(&f)
		do := remedyAmong(f.Findings(), health.DNSWithheld)
		if strings.Contains(do, "weft set DNS_DEFAULT_ROUTE=true; once that is set: docker restart app") != c.want {
			t.Errorf("%s: remedy %q, want one: %t", name, do, c.want)
		}
	}
}

func TestDNSDefaultRouteIsUnneededOnlyOnEnginesThatAreKnownToWork(t *testing.T) {
	for _, c := range []struct {
		version, setting string
		want             bool
	}{{"26.1.3", "true", true}, {"26.1.3", "false", false}, {"26.1.2", "true", false}, {"24.0.9", "true", false}} {
		f := sandboxFacts(c.version)
		f.Plugins[0].Settings = map[string]string{"DNS_DEFAULT_ROUTE": c.setting}
		if do := remedyAmong(f.Findings(), health.DNSRouteUnneeded); (do != "") != c.want {
			t.Errorf("%+v: remedy %q", c, do)
		}
	}
}

func TestWithheldDNSNeedsOnlyRestartOnceDefaultRouteIsSet(t *testing.T) {
	f := sandboxFacts("25.0.5")
	f.Plugins[0].Settings = map[string]string{"DNS_DEFAULT_ROUTE": "true"}
	if do := remedyAmong(f.Findings(), health.DNSWithheld); do != "docker restart app" {
		t.Errorf("remedy %q", do)
	}
}
