package doctor

import (
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/engine"
)

func TestPolicyThatEngineEgressBypassesIsAnErrorWithItsCommand(t *testing.T) {
	limits := []string{"policy=closed"}
	for name, c := range map[string]struct {
		network       status.Network
		startedBefore bool
		want          string
	}{
		"about to switch": {network: status.Network{BypassedLimits: limits}, want: "docker restart web"},
		"switched":        {startedBefore: true, want: "docker restart web"},
		"restarted":       {},
		"cannot switch": {
			network: status.Network{BypassedLimits: limits, EngineEgressReason: "no gateway"}, want: "weft network update blue -o egress=driver",
		},
		"overlapping": {
			network: status.Network{BypassedLimits: limits, EngineEgressReason: "overlap", SubnetOverlaps: true}, want: "again with another --subnet",
		},
	} {
		p := Plugin{Host: hoststatus.Empty()}
		c.network.ID, c.network.Mode = "b1", record.ModeOverlay
		p.Networks = []status.Network{c.network}
		p.Endpoints = []status.Endpoint{{ID: "e1", Network: "b1", State: "up", EngineEgress: c.startedBefore}}
		e := &engine.Engine{
			Networks:   []engine.Network{{ID: "b1", Name: "blue"}},
			Containers: []engine.Container{{Name: "web", Endpoints: []engine.Endpoint{{ID: "e1"}}}},
		}
		all := Facts{Plugins: []Plugin{p}, Engine: e}.Findings()
		found := slices.DeleteFunc(all, func(f health.Finding) bool { return f.Code != health.PolicyBypassed })
		if c.want == "" && len(found) == 0 {
			continue
		}
		if c.want == "" || len(found) != 1 || found[0].Severity != health.Error || !strings.Contains(found[0].Do, c.want) {
			t.Errorf("%s: found %+v", name, found)
		}
	}
}

func TestClosedTaskOnTheIngressNetworkIsReported(t *testing.T) {
	for _, c := range []struct {
		policy, second string
		want           int
	}{
		{"policy=closed", "ingress", 1},
		{"egress_policy=none", "ingress", 1},
		{"policy=closed\nallow lan -> * tcp 80", "ingress", 0},
		{"policy=closed", "front", 0},
	} {
		p := Plugin{Host: hoststatus.Empty(), Policies: map[string]string{"g1": c.policy}}
		p.Networks = []status.Network{{ID: "g1"}}
		p.Endpoints = []status.Endpoint{{ID: "e1", Network: "g1", State: "up"}}
		e := &engine.Engine{
			Networks:   []engine.Network{{Name: "ingress", Ingress: true}, {Name: "front"}},
			Containers: []engine.Container{{Name: "web.1", Endpoints: []engine.Endpoint{{ID: "e1"}, {ID: "e2", NetworkName: c.second}}}},
		}
		if found := checkIngressBypass(Facts{Plugins: []Plugin{p}, Engine: e}); len(found) != c.want {
			t.Errorf("%+v: found %v", c, found)
		}
	}
}
