package doctor

import (
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
)

func TestOutdatedResolversAreReportedWhereTheyMatter(t *testing.T) {
	const differs = "weft asks 192.0.2.53, but /etc/resolv.conf now names 100.100.100.100"
	withNetwork := func(n status.Network) func(*Facts) {
		return func(f *Facts) { f.Plugins[0].Networks = []status.Network{n} }
	}
	withServers := func(list []string) func(*Facts) {
		return func(f *Facts) { f.Plugins[0].DNSServers = list }
	}
	dns := map[string]string{"dns": "true"}
	for name, c := range map[string]struct {
		change func(*Facts)
		want   string
	}{
		"dns=true":             {func(*Facts) {}, differs},
		"egress_allow":         {withNetwork(status.Network{Options: map[string]string{"egress_allow": "example.org"}}), differs},
		"started without any":  {withServers([]string{}), "weft asks no server, but /etc/resolv.conf now names 100.100.100.100"},
		"the same servers":     {withServers([]string{"100.100.100.100"}), ""},
		"an earlier release":   {withServers(nil), ""},
		"only Docker's DNS":    {withNetwork(status.Network{Egress: record.EgressDriver}), ""},
		"an internal network":  {withNetwork(status.Network{Egress: record.EgressNone, Options: dns}), ""},
		"a host without any":   {func(f *Facts) { f.wantedDNS = []string{} }, ""},
		"with rootless Docker": {func(f *Facts) { f.EngineConfig.Rootless = true }, ""},
	} {
		f := Facts{Engine: &engine.Engine{}, Plugins: make([]Plugin, 1), wantedDNS: []string{"100.100.100.100"}}
		f.Plugins[0].DNSServers = []string{"192.0.2.53"}
		f.Plugins[0].Networks = []status.Network{{Egress: record.EgressDriver, Options: dns}}
		c.change(&f)
		got := ""
		for _, finding := range f.Findings() {
			if finding.Code == health.ResolversOutdated {
				got = finding.Detail
			}
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
